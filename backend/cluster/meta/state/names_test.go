package state

import (
	"testing"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// Messages put the name of a failover into commands that users copy. The other cluster can choose it.
func TestNamesOfFailovers(t *testing.T) {
	r := small(t)
	begin := func(name string) command.FailoverBegin {
		return command.FailoverBegin{Failover: model.Failover{ID: 1, Kind: model.FailoverPlanned, Name: name, From: 7, To: 8}}
	}
	r.refused(model.NotFound, begin("web; reboot")) // nodes of the older release answer so: the cluster 8 is no peer
	r.upgrade()
	r.refused(model.Invalid, begin("web; reboot"))
	r.refused(model.Invalid, begin(""))
	r.refused(model.NotFound, begin("web"))
}

// No user can be mistaken for root on a node.
func TestNoUserIsNamedRoot(t *testing.T) {
	r := small(t)
	named := func(id model.UserID, name string) command.UserCreate {
		return command.UserCreate{ID: id, Name: name, Role: model.Viewer, PasswordHash: secret("phc")}
	}
	r.ok(named(3, "root")) // nodes of the older release apply the command too
	r.upgrade()
	r.ok(command.UserDelete{User: 3})
	refuse(t, r, []refusal{{"root", named(4, "root"), model.Invalid}, {"Root", named(4, "Root"), model.Invalid}})
	r.ok(named(4, "rooty"))
}
