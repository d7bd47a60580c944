package schedule

import (
	"os"
	"strings"
	"time"
)

// LocalZone returns the name of this node's time zone, or nothing if it has no name. A new schedule without a zone gets it.
// Otherwise its times would move when a node with another zone becomes the leader.
func LocalZone() string {
	name, set := os.LookupEnv("TZ")
	if !set {
		name, _ = os.Readlink("/etc/localtime")
	}
	return zoneNamed(name)
}

// zoneNamed returns the zone that the variable TZ, or the target of the link /etc/localtime, names.
func zoneNamed(name string) string {
	if _, after, is := strings.Cut(name, "zoneinfo/"); is {
		name = after
	}
	name = strings.TrimPrefix(strings.TrimPrefix(name, ":"), "posix/")
	if _, err := time.LoadLocation(name); err != nil || name == "Local" {
		return ""
	}
	if name == "Etc/UTC" {
		return "UTC"
	}
	return name
}
