package committed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A side record is a JSON record of the splits topic that an epoch writes only if it has changed.
//
// A key that begins with KIND/NAME, where NAME is an operator's stable name, is renamed by a Switch and deleted with that
// operator's state. While the pipeline is distributed, only one shard may set each key.

// sidePrefix begins the key of a side record. The readers in a chain look RewoundOutputsKey up in their writer's topic,
// whichever release they run, so the spelling cannot change.
const sidePrefix = "mark///"

// sideRecords holds side records by key. Among changes, nil is a delete.
type sideRecords map[string][]byte

// sideStore holds the committed side records, and the changes that the next epoch writes.
type sideStore struct{ committed, changed sideRecords }

func newSideStore() sideStore { return sideStore{sideRecords{}, sideRecords{}} }

// decodeSide decodes a side record, and reports whether the value exists and is valid.
func decodeSide(value []byte, into any) bool {
	return value != nil && json.Unmarshal(value, into) == nil
}

func encodeSide(v any) []byte {
	if v == nil {
		return nil
	}
	value, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("encode a side record: %v", err))
	}
	return value
}

// load loads the committed side records. Where the recovery scan has changed a record, the next epoch writes
// the change.
func (ss *sideStore) load(log *Recorded) {
	ss.committed, ss.changed = merged(log.side, log.committedSide), sideRecords{}
	for key, was := range log.committedSide {
		if !bytes.Equal(was, log.side[key]) {
			ss.changed[key] = log.side[key]
		}
	}
}

// read reads a side record as the next epoch has it, and reports whether there is one.
func (ss *sideStore) read(key string, into any) bool { return decodeSide(ss.value(key), into) }

func (ss *sideStore) value(key string) []byte {
	if value, changed := ss.changed[key]; changed {
		return value
	}
	return ss.committed[key]
}

// sideRecord reads a side record as the recovery scan has it, and reports whether the record exists.
func (l *Recorded) sideRecord(key string, into any) bool { return decodeSide(l.side[key], into) }

// changeSideRecord changes a side record in a recovery scan, so that the next epoch writes it. A nil value deletes it.
func (l *Recorded) changeSideRecord(key string, value []byte) {
	if l.committedSide == nil {
		l.committedSide = maps.Clone(l.side)
	}
	if _, known := l.committedSide[key]; !known {
		l.committedSide[key] = nil
	}
	l.side[key] = value
}

// keys returns the sorted keys of the next epoch's side records that have a prefix.
func (ss *sideStore) keys(prefix string) []string {
	all := merged(ss.committed, ss.changed)
	maps.DeleteFunc(all, func(key string, value []byte) bool { return value == nil || !strings.HasPrefix(key, prefix) })
	return slices.Sorted(maps.Keys(all))
}

// keysOf returns the keys of the side records that belong to the operator with a stable name.
func (ss *sideStore) keysOf(as string) []string {
	return slices.DeleteFunc(ss.keys(""), func(key string) bool {
		kind, rest, _ := strings.Cut(key, "/")
		owner, _, _ := strings.Cut(rest, "/")
		return owner == "" || owner != as || kind == indexKind
	})
}

// set makes the next epoch write a side record, unless it is unchanged. A nil v deletes it.
func (ss *sideStore) set(key string, v any) {
	if value := encodeSide(v); bytes.Equal(value, ss.committed[key]) {
		delete(ss.changed, key)
	} else {
		ss.changed[key] = value
	}
}

// setSideRecord is like sideStore.set, but the change is discarded if the epoch aborts.
func (o *Outcome) setSideRecord(key string, v any) {
	if value := encodeSide(v); !bytes.Equal(value, o.last.side.committed[key]) {
		o.side[key] = value
	}
}

func (o *Outcome) writeSideRecords() error {
	maps.Copy(o.side, o.last.side.changed)
	for key, value := range o.side {
		if err := o.appendRecord(sidePrefix+key, value); err != nil {
			return err
		}
	}
	return nil
}

func (ss *sideStore) advance(written sideRecords) {
	for key, value := range written {
		if value == nil {
			delete(ss.committed, key)
		} else {
			ss.committed[key] = value
		}
		if bytes.Equal(ss.changed[key], value) {
			delete(ss.changed, key)
		}
	}
}

// rename moves the side records of operators to their new stable names.
func (ss *sideStore) rename(to renames) {
	for as, now := range to {
		for _, key := range ss.keysOf(as) {
			ss.changed[strings.Replace(key, "/"+as, "/"+now, 1)] = ss.value(key)
			ss.set(key, nil)
		}
	}
}
