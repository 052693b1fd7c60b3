package quota

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

// Client identifies the sender of a request.
type Client struct {
	// User is the name in the principal, without "User:".
	User string
	// ID is the client.id, possibly empty.
	ID string
	// IP is the address it comes from, as netip.Addr prints it.
	IP string
}

// NewClient returns a Client. To bound memory, it truncates names too long for any quota.
func NewClient(user, id, ip string) Client {
	cut := func(s string) string {
		if len(s) > maxName+1 {
			return strings.Clone(s[:maxName+1])
		}
		return s
	}
	return Client{User: cut(user), ID: cut(id), IP: cut(ip)}
}

// Table is an immutable set of quotas, safe for concurrent use. A nil Table is empty.
type Table struct {
	entities map[Entity]map[Key]float64
	// levels has, per key, a bit for each precedence level in use. It saves most lookups,
	// since clusters usually set quotas at a single level.
	levels map[Key]uint16
}

// The precedence levels, highest first. Each key is resolved separately, so a user's
// producer_byte_rate does not hide the default consumer_byte_rate.
const (
	levelUserClient = iota
	levelUserDefaultClient
	levelUser
	levelDefaultUserClient
	levelDefaultUserDefaultClient
	levelDefaultUser
	levelClient
	levelDefaultClient
	levelIP
	levelDefaultIP
	levels
)

// level returns the entity's precedence level.
func (e Entity) level() int {
	switch {
	case e.IP.IsSet():
		return levelIP + defaulted(e.IP)
	case e.User.IsSet() && e.ClientID.IsSet():
		return levelUserClient + defaulted(e.ClientID) + (levelDefaultUserClient-levelUserClient)*defaulted(e.User)
	case e.User.IsSet():
		return levelUser + (levelDefaultUser-levelUser)*defaulted(e.User)
	}
	return levelClient + defaulted(e.ClientID)
}

func defaulted(n Name) int {
	if n == Default {
		return 1
	}
	return 0
}

// at returns the entity that matches the client at a level.
func (c Client) at(level int) Entity {
	user, id := Named(c.User), Named(c.ID)
	switch level {
	case levelUserClient:
		return Entity{User: user, ClientID: id}
	case levelUserDefaultClient:
		return Entity{User: user, ClientID: Default}
	case levelUser:
		return Entity{User: user}
	case levelDefaultUserClient:
		return Entity{User: Default, ClientID: id}
	case levelDefaultUserDefaultClient:
		return Entity{User: Default, ClientID: Default}
	case levelDefaultUser:
		return Entity{User: Default}
	case levelClient:
		return Entity{ClientID: id}
	case levelDefaultClient:
		return Entity{ClientID: Default}
	case levelIP:
		return Entity{IP: Named(c.IP)}
	}
	return Entity{IP: Default}
}

// sharedBy returns the identity whose connections share a quota at a level: an address, a
// client ID, a user, or a user and client ID. A default applies to each separately.
func (c Client) sharedBy(level int) Client {
	switch {
	case level >= levelIP:
		return Client{IP: c.IP}
	case level >= levelClient:
		return Client{ID: c.ID}
	case level == levelUser || level == levelDefaultUser:
		return Client{User: c.User}
	}
	return Client{User: c.User, ID: c.ID}
}

// Find returns the client's limit for key, if any, and the identity that shares it.
func (t *Table) Find(key Key, c Client) (limit float64, shared Client, ok bool) {
	if t == nil {
		return 0, Client{}, false
	}
	set := t.levels[key]
	for level := range levels {
		if set&(1<<level) == 0 {
			continue
		}
		if limit, ok = t.entities[c.at(level)][key]; ok {
			return limit, c.sharedBy(level), true
		}
	}
	return 0, Client{}, false
}

// Change sets or removes one quota.
type Change struct {
	Entity Entity
	Key    Key
	Value  float64
	Remove bool
}

// With returns a copy of t with the changes applied.
func (t *Table) With(changes ...Change) *Table {
	next := &Table{entities: map[Entity]map[Key]float64{}, levels: map[Key]uint16{}}
	if t != nil {
		maps.Copy(next.entities, t.entities)
	}
	own := map[Entity]bool{} // entities whose values are already copied
	for _, c := range changes {
		values := next.entities[c.Entity]
		if !own[c.Entity] {
			own[c.Entity] = true
			values = maps.Clone(values)
		}
		switch {
		case c.Remove:
			delete(values, c.Key)
		case values == nil:
			values = map[Key]float64{c.Key: c.Value}
		default:
			values[c.Key] = c.Value
		}
		next.entities[c.Entity] = values
		if len(values) == 0 {
			delete(next.entities, c.Entity)
		}
	}
	if len(next.entities) == 0 {
		return nil
	}
	for e, values := range next.entities {
		for key := range values {
			next.levels[key] |= 1 << e.level()
		}
	}
	return next
}

// Len returns the number of entities with quotas.
func (t *Table) Len() int {
	if t == nil {
		return 0
	}
	return len(t.entities)
}

// Get returns a quota's value and whether it is set.
func (t *Table) Get(e Entity, key Key) (float64, bool) {
	if t == nil {
		return 0, false
	}
	v, ok := t.entities[e][key]
	return v, ok
}

// All yields the entities with quotas, in order.
func (t *Table) All() iter.Seq[Entity] {
	if t == nil {
		return func(func(Entity) bool) {}
	}
	return slices.Values(slices.SortedFunc(maps.Keys(t.entities), Entity.Compare))
}

// Values yields an entity's quotas in key order.
func (t *Table) Values(e Entity) iter.Seq2[Key, float64] {
	return func(yield func(Key, float64) bool) {
		if t == nil {
			return
		}
		for _, key := range slices.Sorted(maps.Keys(t.entities[e])) {
			if !yield(key, t.entities[e][key]) {
				return
			}
		}
	}
}
