// Package quota implements client quotas. Table resolves the limit for a client, and
// Limiter computes how long to throttle a client that exceeds it.
//
//	table := table.With(quota.Change{Entity: quota.Entity{User: quota.Named("ada")}, Key: quota.ProducerByteRate, Value: 1 << 20})
//	wait := limiter.Charge(table, quota.ProducerByteRate, quota.Client{User: "ada"}, bytes)
//
// Entities, keys, precedence and values are Kafka's (KIP-13, KIP-124, KIP-257, KIP-546,
// KIP-599, KIP-612). The caller persists quotas and enforces throttle times.
package quota

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"
)

// Key is what a quota limits, by Kafka's name.
type Key string

// The keys. All are rates; the unit is in the comment.
const (
	ProducerByteRate       Key = "producer_byte_rate"       // record batch bytes per second
	ConsumerByteRate       Key = "consumer_byte_rate"       // record batch bytes per second
	RequestPercentage      Key = "request_percentage"       // percent of one core's time
	ControllerMutationRate Key = "controller_mutation_rate" // partitions created or deleted per second
	ConnectionCreationRate Key = "connection_creation_rate" // connections per second from one address
)

// Name is one component of an Entity: absent (the zero value), Default or a name.
type Name struct {
	kind nameKind
	name string
}

type nameKind uint8

const (
	absent nameKind = iota
	defaultName
	named
)

// Default matches every name that has no quota of its own.
var Default = Name{kind: defaultName}

// Named returns the component that matches one name.
func Named(name string) Name { return Name{named, name} }

// IsSet reports whether the component is present.
func (n Name) IsSet() bool { return n.kind != absent }

// Get returns the name, or false if n is absent or Default.
func (n Name) Get() (string, bool) { return n.name, n.kind == named }

func (n Name) compare(o Name) int {
	return cmp.Or(cmp.Compare(n.kind, o.kind), cmp.Compare(n.name, o.name))
}

func (n Name) String() string {
	if n.kind == defaultName {
		return "<default>"
	}
	return n.name
}

// Entity is the subject of a quota: a user, a client ID, both, or an address.
type Entity struct{ User, ClientID, IP Name }

// The types of an entity's parts in Kafka's protocol.
const (
	TypeUser     = "user"
	TypeClientID = "client-id"
	TypeIP       = "ip"
)

// Part returns the component of the given type, or nil for an unknown type.
func (e *Entity) Part(kind string) *Name {
	switch kind {
	case TypeUser:
		return &e.User
	case TypeClientID:
		return &e.ClientID
	case TypeIP:
		return &e.IP
	}
	return nil
}

// Types returns the types of the components that are set, in a fixed order.
func (e Entity) Types() []string {
	var types []string
	for _, t := range []string{TypeUser, TypeClientID, TypeIP} {
		if e.Part(t).IsSet() {
			types = append(types, t)
		}
	}
	return types
}

// Compare orders entities.
func (e Entity) Compare(o Entity) int {
	return cmp.Or(e.User.compare(o.User), e.ClientID.compare(o.ClientID), e.IP.compare(o.IP))
}

// String formats the entity for display.
func (e Entity) String() string {
	var parts []string
	for _, t := range e.Types() {
		parts = append(parts, t+" "+e.Part(t).String())
	}
	return strings.Join(parts, ", ")
}

// maxName bounds the bytes of a user's, client's or host's name.
const maxName = 1 << 10

// Check validates the entity.
func (e Entity) Check() error {
	if (e == Entity{}) {
		return errors.New("the entity is empty: name a user, a client-id or an ip")
	}
	if e.IP.IsSet() && (e.User.IsSet() || e.ClientID.IsSet()) {
		return errors.New("an ip cannot be combined with a user or a client-id")
	}
	for _, t := range e.Types() {
		switch name, ok := e.Part(t).Get(); {
		case !ok:
		case name == "":
			return fmt.Errorf("the name of the %s is empty: null is the default", t)
		case len(name) > maxName:
			return fmt.Errorf("the name of the %s has %d bytes: %d is the limit", t, len(name), maxName)
		}
	}
	if name, ok := e.IP.Get(); ok {
		if _, err := netip.ParseAddr(name); err != nil {
			return fmt.Errorf("%q is not an IP address", name)
		}
	}
	return nil
}

// CheckValue checks that key is valid for the entity and value is valid for key.
func (e Entity) CheckValue(key Key, value float64) error {
	if err := e.CheckKey(key); err != nil {
		return err
	}
	if math.IsNaN(value) || math.IsInf(value, 0) || value < 0 {
		return fmt.Errorf("%s=%v: a quota must be a number, 0 or above", key, value)
	}
	whole := key != RequestPercentage && key != ControllerMutationRate
	if whole && (math.Abs(value-math.Round(value)) > 1e-6 || value > math.MaxInt64) {
		return fmt.Errorf("%s=%v: it must be a whole number", key, value)
	}
	if key == ConnectionCreationRate && value > math.MaxInt32 {
		return fmt.Errorf("%s=%v: the maximum is %d", key, value, math.MaxInt32)
	}
	return nil
}

// CheckKey checks that key is valid for the entity.
func (e Entity) CheckKey(key Key) error {
	clientKey := key == ProducerByteRate || key == ConsumerByteRate || key == RequestPercentage || key == ControllerMutationRate
	if e.IP.IsSet() && key != ConnectionCreationRate || !e.IP.IsSet() && !clientKey {
		return fmt.Errorf("%s is not a valid quota for %s", key, strings.Join(e.Types(), " and "))
	}
	return nil
}
