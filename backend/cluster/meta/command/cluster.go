package command

import (
	"time"

	"drystone.example/drystone/backend/model"
)

// ClusterCreate is the first command of every log. It makes the cluster, its first node and its owner.
type ClusterCreate struct {
	Returns[model.Cluster]
	ID        model.ClusterID `json:"id"`
	Name      string          `json:"name"`
	CA        string          `json:"ca"`         // certificate, PEM
	CAKey     Secret          `json:"ca_key"`     // encrypted
	GossipKey Secret          `json:"gossip_key"` // base64
	Node      model.Node      `json:"node"`       // the first node; becomes a voter
	Owner     UserCreate      `json:"owner"`
	Network   *model.Network  `json:"network,omitempty"` // the first network; nil: the cluster starts without one
}

// TokenCreate adds a token. Nodes need one to join the cluster, and other clusters need one to pair with it.
type TokenCreate struct {
	Returns[model.JoinToken]
	Token model.JoinToken `json:"token"` // Created is set from the envelope
}

// TokenRedeem uses a token and makes the joining computer a node. An unknown token or a wrong secret is refused with
// model.Unknown, and a used or expired token with model.Denied. If a node repeats the command with the same key, the
// result is the node from the first time, whatever else the command says. A node with a level below the cluster's is
// refused with model.Conflict. Returns the model.Node.
type TokenRedeem struct {
	Returns[model.Node]
	Token      string     `json:"token"`       // its identifier
	SecretHash string     `json:"secret_hash"` // SHA-256 of the secret that the node presented, hex
	KeyHash    string     `json:"key_hash"`    // SHA-256 of the public key of the CSR, hex
	Node       model.Node `json:"node"`        // Voter and Joined are set by the record
}

// TokenDelete deletes a token. A missing token is no error.
type TokenDelete struct {
	Returns[Nothing]
	ID string `json:"id"`
}

// NodeUpdate changes those properties of a node that are not empty.
type NodeUpdate struct {
	Returns[model.Node]
	Node    model.NodeID `json:"node"`
	Address string       `json:"address,omitempty"`
	API     string       `json:"api,omitempty"`
	Version string       `json:"version,omitempty"`
	Serial  string       `json:"serial,omitempty"`
	Level   int          `json:"level,omitempty"`
}

// NodeVoter records whether a node votes in raft. It does not change raft's own configuration.
type NodeVoter struct {
	Returns[model.Node]
	Node  model.NodeID `json:"node"`
	Voter bool         `json:"voter"`
}

// NodeRemove removes a node and its disks permanently. It is refused while a column has a member on one of its disks,
// while it holds a volume, and while a machine is placed on it. With Lost, a node can be removed in spite of these, if
// every column with a member on it has another active member. Then the members on the node are removed, the volumes
// that it held have no holder, and its machines have no node. The leader proposes a removal with Lost only after the
// node's lease has expired. Returns the model.Node as it was.
type NodeRemove struct {
	Returns[model.Node]
	Node model.NodeID `json:"node"`
	Lost bool         `json:"lost,omitempty"`
}

// NodeDrain starts the drain of a node, or ends it with Cancel. During a drain no machine is placed on the
// node, and the leader moves its machines away. After Cancel it moves them back.
type NodeDrain struct {
	Returns[model.Node]
	Node   model.NodeID `json:"node"`
	Cancel bool         `json:"cancel,omitempty"`
}

// NodeReboot records that a node begins to reboot, or with Done that the reboot has ended. It is refused with model.Conflict
// while another node reboots: without both, there might be no majority.
type NodeReboot struct {
	Returns[model.Node]
	Node model.NodeID `json:"node"`
	Done bool         `json:"done,omitempty"`
}

// DiskAdd adds a formatted disk to the pool.
type DiskAdd struct {
	Returns[model.Disk]
	Disk model.Disk `json:"disk"` // the record sets State and Added
}

// DiskUpdate is a node's report about its disk. Path, Size and Error replace the old values; an empty State,
// Path or Size changes nothing. A failed disk stays failed.
type DiskUpdate struct {
	Returns[model.Disk]
	Disk  model.DiskID    `json:"disk"`
	State model.DiskState `json:"state,omitempty"`
	Path  string          `json:"path,omitempty"`
	Size  model.Bytes     `json:"size,omitempty"`
	Error string          `json:"error,omitempty"`
}

// UserCreate makes a user.
type UserCreate struct {
	Returns[model.User]
	ID           model.UserID `json:"id"`
	Name         string       `json:"name"`
	Role         model.Role   `json:"role"`
	PasswordHash Secret       `json:"password_hash"`
}

// UserPassword replaces a password. It ends the user's sessions, except the one that asked for the change.
type UserPassword struct {
	Returns[model.User]
	User         model.UserID `json:"user"`
	PasswordHash Secret       `json:"password_hash"`
	Keep         string       `json:"keep,omitempty"` // TokenHash of the session to keep
}

// UserDelete deletes a user and the user's sessions. The last owner cannot be deleted. Returns the
// model.User as it was.
type UserDelete struct {
	Returns[model.User]
	User model.UserID `json:"user"`
}

// SessionCreate logs a user in. A user has at most MaxSessions sessions; the one that expires first is
// replaced.
type SessionCreate struct {
	Returns[model.Session]
	TokenHash string       `json:"token_hash"` // SHA-256, hex
	User      model.UserID `json:"user"`
	Expires   time.Time    `json:"expires"`
	Address   string       `json:"address"`
}

// MaxSessions is the maximum number of sessions of one user.
const MaxSessions = 64

// SessionDelete logs a user out. A missing session is no error.
type SessionDelete struct {
	Returns[Nothing]
	TokenHash string `json:"token_hash"`
}

// SessionsPrune removes expired sessions and join tokens. Returns their number, an int.
type SessionsPrune struct{ Returns[int] }

// Kind implements Command, here and below.
func (ClusterCreate) Kind() Kind { return KindClusterCreate }
func (TokenCreate) Kind() Kind   { return KindTokenCreate }
func (TokenRedeem) Kind() Kind   { return KindTokenRedeem }
func (TokenDelete) Kind() Kind   { return KindTokenDelete }
func (NodeUpdate) Kind() Kind    { return KindNodeUpdate }
func (NodeVoter) Kind() Kind     { return KindNodeVoter }
func (NodeRemove) Kind() Kind    { return KindNodeRemove }
func (NodeDrain) Kind() Kind     { return KindNodeDrain }
func (NodeReboot) Kind() Kind    { return KindNodeReboot }
func (DiskAdd) Kind() Kind       { return KindDiskAdd }
func (DiskUpdate) Kind() Kind    { return KindDiskUpdate }
func (UserCreate) Kind() Kind    { return KindUserCreate }
func (UserPassword) Kind() Kind  { return KindUserPassword }
func (UserDelete) Kind() Kind    { return KindUserDelete }
func (SessionCreate) Kind() Kind { return KindSessionCreate }
func (SessionDelete) Kind() Kind { return KindSessionDelete }
func (SessionsPrune) Kind() Kind { return KindSessionsPrune }

// Object implements Command, here and below.
func (c ClusterCreate) Object() string { return "cluster " + c.ID.String() }
func (c TokenCreate) Object() string   { return "token " + c.Token.ID }
func (c TokenRedeem) Object() string   { return "token " + c.Token }
func (c TokenDelete) Object() string   { return "token " + c.ID }
func (c NodeUpdate) Object() string    { return "node " + c.Node.String() }
func (c NodeVoter) Object() string     { return "node " + c.Node.String() }
func (c NodeRemove) Object() string    { return "node " + c.Node.String() }
func (c NodeDrain) Object() string     { return "node " + c.Node.String() }
func (c NodeReboot) Object() string    { return "node " + c.Node.String() }
func (c DiskAdd) Object() string       { return "disk " + c.Disk.ID.String() }
func (c DiskUpdate) Object() string    { return "disk " + c.Disk.String() }
func (c UserCreate) Object() string    { return "user " + c.ID.String() }
func (c UserPassword) Object() string  { return "user " + c.User.String() }
func (c UserDelete) Object() string    { return "user " + c.User.String() }
func (c SessionCreate) Object() string { return "user " + c.User.String() }
func (c SessionDelete) Object() string { return "session" }
func (c SessionsPrune) Object() string { return "sessions" }
