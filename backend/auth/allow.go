package auth

import (
	"drystone.example/drystone/backend/model"
)

// A Verb is a kind of action.
type Verb string

// All verbs.
const (
	View    Verb = "view"
	Create  Verb = "create"
	Change  Verb = "change"
	Delete  Verb = "delete"
	Power   Verb = "power"   // start, stop, shut down, reset
	Console Verb = "console" // see and type into a machine
	Export  Verb = "export"  // hand a volume's bytes to a program
	Self    Verb = "self"    // on one's own session and password only
	Public  Verb = "public"  // without log-in
	Root    Verb = "root"    // only for root on a node, not for any role
)

// A Kind is the kind of object that an action applies to.
type Kind string

// All kinds.
const (
	Cluster Kind = "cluster"
	Node    Kind = "node"
	Token   Kind = "token" // a join token
	Pool    Kind = "pool"
	Disk    Kind = "disk"
	Volume  Kind = "volume"
	Image   Kind = "image"
	File    Kind = "file"
	VM      Kind = "vm"
	Task    Kind = "task"
	Audit   Kind = "audit"
	Metrics Kind = "metrics"
	Session Kind = "session"
	User    Kind = "user"

	Snapshot Kind = "snapshot" // of a volume
	Network  Kind = "network"
	Peer     Kind = "peer" // a paired cluster

	Backup Kind = "backup" // and backup targets
	Group  Kind = "group"  // of machines that fail over together
)

// A Subject is the caller. The zero Subject is not logged in.
type Subject struct {
	User model.UserID
	Name string
	Role model.Role
	Root bool // root at the node's own socket. Root is not a user of the cluster
}

// An Object is the target of an action. ID appears only in the error's text and may be empty.
type Object struct {
	Kind Kind
	ID   string
}

type deed struct {
	verb Verb
	kind Kind
}

// least maps each action to the lowest role that permits it. Actions without an entry are denied to
// everybody.
var least = map[deed]model.Role{
	{View, Cluster}: model.Viewer,
	{View, Node}:    model.Viewer,
	{View, Pool}:    model.Viewer,
	{View, Disk}:    model.Viewer,
	{View, Volume}:  model.Viewer,
	{View, Image}:   model.Viewer,
	{View, VM}:      model.Viewer,
	{View, Task}:    model.Viewer,
	{View, Metrics}: model.Viewer,
	{Self, Session}: model.Viewer,

	{Power, VM}:   model.Operator,
	{Console, VM}: model.Operator,

	{Delete, Task}: model.Operator, // only tasks that an operator may begin; the task's node checks that

	{View, Audit}:    model.Admin,
	{View, Token}:    model.Admin,
	{Delete, Token}:  model.Admin,
	{Change, Node}:   model.Admin,
	{Delete, Node}:   model.Admin,
	{Create, Disk}:   model.Admin,
	{Change, Disk}:   model.Admin,
	{Create, Volume}: model.Admin,
	{Change, Volume}: model.Admin,
	{Delete, Volume}: model.Admin,
	{Export, Volume}: model.Admin,
	{Create, Image}:  model.Admin,
	{Create, File}:   model.Admin,
	{Create, VM}:     model.Admin,
	{Change, VM}:     model.Admin,
	{Delete, VM}:     model.Admin,

	{View, Group}:   model.Viewer,
	{Create, Group}: model.Admin,
	{Change, Group}: model.Admin, // and its failovers
	{Delete, Group}: model.Admin,

	{View, Network}:   model.Viewer,
	{View, Peer}:      model.Viewer,
	{Create, Network}: model.Admin,
	{Create, Peer}:    model.Admin,
	{Change, Network}: model.Admin,
	{Change, Peer}:    model.Admin,
	{Delete, Network}: model.Admin,
	{Delete, Peer}:    model.Admin,

	{View, Backup}:   model.Viewer,
	{Create, Backup}: model.Admin,
	{Change, Backup}: model.Admin,
	{Delete, Backup}: model.Admin,

	{Change, Cluster}: model.Admin,
	{Delete, Disk}:    model.Admin,

	{View, User}:   model.Admin,
	{Create, User}: model.Owner,
	{Delete, User}: model.Owner,

	{Create, Token}: model.Owner, // root on a node that joins has the rights of an owner

	{View, Snapshot}:   model.Viewer,
	{Create, Snapshot}: model.Admin,
	{Export, Snapshot}: model.Admin,
	{Export, VM}:       model.Admin,
	{Change, Snapshot}: model.Admin,
	{Delete, Snapshot}: model.Admin,
}

// Needs returns the lowest role that permits verb on objects of a kind; empty: no role does.
func Needs(verb Verb, kind Kind) model.Role { return least[deed{verb, kind}] }

// Allow returns nil if the subject may do verb to the object. The error is model.Unknown if the subject is
// not logged in, and model.Denied if its role is too low. Actions without a rule are denied to everybody.
func Allow(s Subject, verb Verb, o Object) error {
	if verb == Public {
		return nil
	}
	if !s.Role.Includes(model.Viewer) || s.Name == "" {
		return model.Errorf(model.Unknown, "log in first")
	}
	if verb == Root {
		if !s.Root {
			return model.Errorf(model.Denied, "only root on a node may do this, over the node's own socket")
		}
		return nil
	}
	need, ok := least[deed{verb, o.Kind}]
	if !ok {
		return model.Errorf(model.Denied, "nobody may %s a %s", verb, o.Kind)
	}
	if !s.Role.Includes(need) {
		return model.Errorf(model.Denied, "this needs the role %s; %s is %s", need, s.Name, s.Role)
	}
	return nil
}
