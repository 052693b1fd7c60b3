package aggregate

import (
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// carriedLists is an in-memory index of the carried elements' slots by session name. It is used until memory is short.
// Range reads find the same slots, but keeping the table sorted for them slows long sessions by half.
type carriedLists struct {
	view, scratch *statestore.View
	elements      *statestore.Tables
	key           []columnar.Kind

	byName    map[string]*[]statestore.Slot // nil until first used
	abandoned bool
	evictions uint64 // elements.Evictions() when the lists were built
	charged   int64
}

// listBytes is about the memory of an empty list, without its name.
const listBytes = 80

// usable reports whether the lists are complete. The first call builds them. It frees them permanently once slots can
// have moved or the memory is needed.
func (l *carriedLists) usable() (bool, error) {
	if l.abandoned {
		return false, nil
	}
	t := l.elements.At(carriedElements)
	if l.abandoned = t.Partial() || l.view.Pressed() || l.byName != nil && l.evictions != l.elements.Evictions(); l.abandoned {
		l.byName = nil
		return false, l.charge(-l.charged)
	}
	if l.byName != nil {
		return true, nil
	}
	l.byName, l.evictions = map[string]*[]statestore.Slot{}, l.elements.Evictions()
	var key []byte
	for _, slot := range t.Slots(nil) {
		key = t.Key(key[:0], slot)
		if err := l.add(key[:columnar.KeyLen(key, l.key)+8], slot); err != nil {
			return false, err
		}
	}
	return true, nil
}

// of returns the list of a name, if the lists are usable.
func (l *carriedLists) of(name []byte) []statestore.Slot {
	if list := l.byName[string(name)]; list != nil {
		return *list
	}
	return nil
}

func (l *carriedLists) add(name []byte, slots ...statestore.Slot) error {
	list, grown := l.byName[string(name)], 0
	if list == nil {
		list, grown = new([]statestore.Slot), listBytes+len(name)
		l.byName[string(name)] = list
	}
	had := cap(*list)
	*list = append(*list, slots...)
	return l.charge(int64(grown + 4*(cap(*list)-had)))
}

func (l *carriedLists) forget(name []byte) error {
	list := l.byName[string(name)]
	if list == nil {
		return nil
	}
	delete(l.byName, string(name))
	return l.charge(-int64(listBytes + len(name) + 4*cap(*list)))
}

func (l *carriedLists) charge(bytes int64) error {
	l.charged += bytes
	return l.scratch.Charge(bytes)
}
