package model

import (
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// A BackupTargetID identifies a backup target.
type BackupTargetID uint64

func (id BackupTargetID) String() string                { return formatID(uint64(id)) }
func (id BackupTargetID) MarshalText() ([]byte, error)  { return marshalID(uint64(id)) }
func (id *BackupTargetID) UnmarshalText(b []byte) error { return unmarshalID(id, b) }

// The bounds of backup targets.
const (
	MaxBackupTargets = 32
	maxBucketURL     = 500
	maxFolder        = 1024
	maxAccessKey     = 256 // bytes; the limit for the secret, too
	MaxVerifyDays    = 365
)

// The values of BackupTarget.VerifyDays that are not a number of days.
const (
	VerifyMonthly = 0
	VerifyNever   = -1
)

// A BackupTarget is a folder or a bucket for backups of machines.
type BackupTarget struct {
	ID     BackupTargetID `json:"id"`
	Name   string         `json:"name"`             // unique
	Folder string         `json:"folder,omitempty"` // on every node; empty: it is a bucket
	URL    string         `json:"url,omitempty"`    // https://SERVER/BUCKET or https://SERVER/BUCKET/PREFIX
	Region string         `json:"region,omitempty"` // of the bucket; empty: as the server reports it
	Depot  string         `json:"depot"`            // the depot's identifier, the same in every cluster
	Added  time.Time      `json:"added"`

	Verified time.Time `json:"verified,omitzero"` // when all backups were last read
	Damage   string    `json:"damage,omitempty"`  // found by the last verification, for people

	VerifyDays int `json:"verify_days,omitempty"` // between two verifications that run by themselves

	// How the S3 server is reached:
	Proxy       string `json:"proxy,omitempty"`       // http://SERVER:PORT or https://SERVER:PORT; empty: directly
	Authorities string `json:"authorities,omitempty"` // certificates that are trusted beside those of the system, as PEM
	Limit       Bytes  `json:"limit,omitempty"`       // bytes per second that each node sends at most; zero: no limit

	// AccessKey and SecretKey log in to the S3 server. RecoveryKey decrypts the backups.
	AccessKey   string `json:"access_key,omitempty"`
	SecretKey   Secret `json:"-"`
	RecoveryKey Secret `json:"-"`
}

// A Bucket is a place for backups on an S3 server.
type Bucket struct {
	Host   string // with the port, if it has one
	TLS    bool
	Name   string
	Prefix string // of the names of objects; empty, or it ends with a slash
}

var (
	bucketName   = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
	bucketPrefix = regexp.MustCompile(`^([A-Za-z0-9_-][A-Za-z0-9._-]*/)*$`)
	regionName   = regexp.MustCompile(`^[a-z0-9-]{0,40}$`)
)

// Bucket splits the URL. No error quotes it, because people put passwords into URLs.
func (t BackupTarget) Bucket() (b Bucket, err error) {
	u, bad := url.Parse(t.URL)
	if bad != nil || len(t.URL) > maxBucketURL || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" {
		return b, Errorf(Invalid, "the address of a bucket must have the form https://SERVER/BUCKET")
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return b, Errorf(Invalid, "the address of a bucket must not contain a user, a password or parameters")
	}
	b.Host, b.TLS = u.Host, u.Scheme == "https"
	b.Name, b.Prefix, _ = strings.Cut(strings.Trim(u.Path, "/"), "/")
	if b.Prefix != "" {
		b.Prefix += "/"
	}
	if !bucketName.MatchString(b.Name) {
		return b, Errorf(Invalid, "the address of a bucket must have the form https://SERVER/BUCKET, and its name may only contain small letters, digits, dots and dashes")
	}
	if !bucketPrefix.MatchString(b.Prefix) {
		return b, Errorf(Invalid, "the folder after the name of the bucket may only contain letters, digits, dots, dashes and slashes")
	}
	return b, nil
}

// Validate returns the first mistake in a target, or nil.
func (t BackupTarget) Validate() error {
	if err := ValidateName("backup target", t.Name); err != nil {
		return err
	}
	switch {
	case (t.Folder == "") == (t.URL == ""):
		return Errorf(Invalid, "a backup target needs either a folder or the address of a bucket")
	case t.Folder != "" && (!filepath.IsAbs(t.Folder) || filepath.Clean(t.Folder) != t.Folder || len(t.Folder) > maxFolder):
		return Errorf(Invalid, "the folder of a backup target must be an absolute path without . and ..")
	case t.VerifyDays < VerifyNever || t.VerifyDays > MaxVerifyDays:
		return Errorf(Invalid, "backups are verified every 1 to %d days, or never", MaxVerifyDays)
	case t.Folder != "" && (t.Proxy != "" || t.Authorities != "" || t.Limit != 0):
		return Errorf(Invalid, "a proxy, an authority and a limit are possible only for a bucket")
	case t.Folder != "":
		return nil
	case len(t.Authorities) > MaxRoots:
		return Errorf(Invalid, "the certificates of the authorities can have at most %d bytes", MaxRoots)
	case t.Limit != 0 && t.Limit < MinRate:
		return Errorf(Invalid, "a limit is at least %d bytes a second, not %d", MinRate, t.Limit)
	case t.AccessKey == "" || t.SecretKey.Reveal() == "":
		return Errorf(Invalid, "a bucket needs an access key and its secret")
	case len(t.AccessKey) > maxAccessKey || len(t.SecretKey.Reveal()) > maxAccessKey:
		return Errorf(Invalid, "an access key and its secret can have at most %d characters each", maxAccessKey)
	case !regionName.MatchString(t.Region):
		return Errorf(Invalid, "the region of a bucket is not valid; an example is eu-central-1")
	}
	if _, err := t.ProxyURL(); err != nil {
		return err
	}
	_, err := t.Bucket()
	return err
}

// ProxyURL returns the address of the proxy, or nil. No error quotes it, because people put passwords into URLs.
func (t BackupTarget) ProxyURL() (*url.URL, error) {
	if t.Proxy == "" {
		return nil, nil //nolint:nilnil // as http.ProxyURL takes it
	}
	u, err := url.Parse(t.Proxy)
	switch {
	case err == nil && u.User != nil:
		return nil, Errorf(Invalid, "the address of a proxy must not contain a user or a password; let the proxy admit the nodes by their addresses")
	case err != nil || len(t.Proxy) > maxBucketURL || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" ||
		strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return nil, Errorf(Invalid, "the address of a proxy must have the form http://SERVER:PORT")
	}
	return u, nil
}

// VerifyEvery returns the days between two verifications that run by themselves, or zero if there are none.
func (t BackupTarget) VerifyEvery() int {
	if t.VerifyDays == VerifyMonthly {
		return 30
	}
	return max(t.VerifyDays, 0)
}

// NextVerification returns when the target is verified next without a request, or zero. The first verification is a day
// after the target was added. While backups are damaged, there is one each week, so that the alarm ends by itself. If a
// clock was ahead, the verification is due now.
func (t BackupTarget) NextVerification(now time.Time) time.Time {
	last, days := t.Verified, t.VerifyEvery()
	switch {
	case days == 0:
		return time.Time{}
	case last.IsZero():
		last, days = t.Added, 1
	case t.Damage != "":
		days = min(days, 7)
	}
	if last.Sub(now) >= WrongClock {
		return now
	}
	return last.AddDate(0, 0, days)
}

// Place returns the folder or URL of a target, for people.
func (t BackupTarget) Place() string {
	if t.Folder != "" {
		return t.Folder
	}
	return t.URL
}

// Backups is the progress of a machine's scheduled backups.
type Backups struct {
	Target BackupTargetID `json:"target"`
	Since  time.Time      `json:"since"` // when the target was chosen

	// Sent and Sending are moments (Snapshot.Moment), as in Protection. Sent is the newest one at the target. Sending
	// is the one that is being sent there.
	Sent    SnapshotID `json:"sent,omitzero"`
	SentOf  time.Time  `json:"sent_of,omitzero"`
	Sending SnapshotID `json:"sending,omitzero"`
	Problem string     `json:"problem,omitempty"` // why the last backup was not completed
}

// Pins reports whether a snapshot must be kept because the next backup needs it.
func (b Backups) Pins(s Snapshot) bool {
	m := s.Moment()
	return b.Target != 0 && (m == b.Sent || m == b.Sending)
}
