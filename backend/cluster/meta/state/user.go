package state

import (
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

func (x *tx) userCreate(c command.UserCreate) (*model.User, error) {
	if err := model.ValidateName("user", c.Name); err != nil {
		return nil, err
	}
	switch {
	case c.ID == 0 || c.PasswordHash.Reveal() == "":
		return nil, model.Errorf(model.Invalid, "the user %q needs an identifier and a password", c.Name)
	case !c.Role.Includes(model.Viewer):
		return nil, model.Errorf(model.Invalid, "%q is not a role", c.Role)
	case c.Name == model.System.User:
		return nil, model.Errorf(model.Invalid, "the name %q is reserved for the cluster itself", c.Name)
	case lower(c.Name) == model.RootName && x.level() >= levelCorrected:
		return nil, model.Errorf(model.Invalid, "the name %q is reserved for root on a node; choose another one", c.Name)
	}
	if _, taken := x.users.names.get(lower(c.Name)); taken {
		return nil, model.Errorf(model.Conflict, "there is already a user named %q", c.Name)
	}
	if _, taken := x.users.get(c.ID); taken {
		return nil, model.Errorf(model.Conflict, "another user has the identifier %s", c.ID)
	}
	u := userRow{User: model.User{ID: c.ID, Name: c.Name, Role: c.Role, Created: x.at}, Hash: c.PasswordHash.Reveal()}
	x.object = userObject(u)
	return new(u.model()), put(x, &x.users, u)
}

func userObject(u userRow) string { return "user " + u.ID.String() + " " + u.Name }

func (x *tx) userPassword(c command.UserPassword) (*model.User, error) {
	u, err := x.users.find(c.User)
	if err != nil {
		return nil, err
	}
	x.object = userObject(u)
	if c.PasswordHash.Reveal() == "" {
		return nil, model.Errorf(model.Invalid, "the user %q needs a password", u.Name)
	}
	u.Hash = c.PasswordHash.Reveal()
	x.endSessions(u.ID, c.Keep)
	return new(u.model()), put(x, &x.users, u)
}

func (x *tx) endSessions(id model.UserID, keep string) {
	for _, key := range x.sessions.keys() {
		if x.sessions.rows.at(key).User == id && key != keep {
			drop(x, &x.sessions, key)
		}
	}
}

func (x *tx) userDelete(c command.UserDelete) (*model.User, error) {
	u, err := x.users.find(c.User)
	if err != nil {
		return nil, err
	}
	x.object = userObject(u)
	owners := 0
	for _, other := range x.users.rows.all() {
		if other.Role == model.Owner {
			owners++
		}
	}
	if u.Role == model.Owner && owners == 1 {
		return nil, model.Errorf(model.Conflict, "%q is the last owner of the cluster", u.Name)
	}
	x.endSessions(u.ID, "")
	drop(x, &x.users, u.ID)
	return new(u.model()), nil
}

func (x *tx) sessionCreate(c command.SessionCreate) (*model.Session, error) {
	u, err := x.users.find(c.User)
	if err != nil {
		return nil, err
	}
	x.object = userObject(u)
	if len(c.TokenHash) != 64 {
		return nil, model.Errorf(model.Invalid, "a session needs the digest of its token")
	}
	if !c.Expires.After(x.at) {
		return nil, model.Errorf(model.Invalid, "the expiry time of the session is in the past")
	}
	if _, taken := x.sessions.get(c.TokenHash); taken {
		return nil, model.Errorf(model.Conflict, "this session exists already")
	}
	var mine []model.Session // in order of expiry
	for _, s := range x.sessions.sorted() {
		if s.User == u.ID {
			mine = append(mine, s)
		}
	}
	for ; len(mine) >= command.MaxSessions; mine = mine[1:] {
		drop(x, &x.sessions, mine[0].TokenHash)
	}
	s := model.Session{TokenHash: c.TokenHash, User: u.ID, Created: x.at, Expires: c.Expires, Address: c.Address}
	return &s, put(x, &x.sessions, s)
}

func (x *tx) sessionDelete(c command.SessionDelete) error {
	if s, ok := x.sessions.get(c.TokenHash); ok {
		x.object = "user " + s.User.String()
	}
	drop(x, &x.sessions, c.TokenHash)
	return nil
}

func (x *tx) sessionsPrune(command.SessionsPrune) (*int, error) {
	n := 0
	for _, key := range x.sessions.keys() {
		if !x.sessions.rows.at(key).Expires.After(x.at) {
			drop(x, &x.sessions, key)
			n++
		}
	}
	for _, key := range x.tokens.keys() {
		if !x.tokens.rows.at(key).Expires.After(x.at) {
			drop(x, &x.tokens, key)
			n++
		}
	}
	return &n, nil
}
