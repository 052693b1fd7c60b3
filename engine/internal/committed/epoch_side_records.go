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
// Earlier releases stop at an unknown kind of record, and drop an unknown field of the epoch's own record. So a side
// record is stored as the mark of a source without a name, which earlier releases keep and ignore. Code that reads a side
// record must expect that an earlier release has committed epochs since the record was written.
//
// A key that begins with KIND/NAME, where NAME is an operator's stable name, is renamed by a Switch and deleted with that
// operator's state. While the pipeline is distributed, only one shard may set each key.

const sidePrefix = markKind + "///"

// sideRecords holds side records by key. Among changes, nil is a delete.
type sideRecords map[string][]byte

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

// loadSideRecords loads the committed side records. Where the recovery scan has changed a record, the next epoch writes
// the change.
func (c *Epoch) loadSideRecords(log *Recorded) {
	c.side, c.newSide = merged(log.side, log.committedSide), sideRecords{}
	for key, was := range log.committedSide {
		if !bytes.Equal(was, log.side[key]) {
			c.newSide[key] = log.side[key]
		}
	}
}

// sideRecord reads a side record as the next epoch has it, and reports whether there is one.
func (c *Epoch) sideRecord(key string, into any) bool { return decodeSide(c.sideValue(key), into) }

func (c *Epoch) sideValue(key string) []byte {
	if value, changed := c.newSide[key]; changed {
		return value
	}
	return c.side[key]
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

// sideKeys returns the sorted keys of the next epoch's side records that have a prefix.
func (c *Epoch) sideKeys(prefix string) []string {
	all := merged(c.side, c.newSide)
	maps.DeleteFunc(all, func(key string, value []byte) bool { return value == nil || !strings.HasPrefix(key, prefix) })
	return slices.Sorted(maps.Keys(all))
}

// sideKeysOf returns the keys of the side records that belong to the operator with a stable name.
func (c *Epoch) sideKeysOf(as string) []string {
	return slices.DeleteFunc(c.sideKeys(""), func(key string) bool {
		kind, rest, _ := strings.Cut(key, "/")
		owner, _, _ := strings.Cut(rest, "/")
		return owner == "" || owner != as || kind == indexKind
	})
}

// setSideRecord makes the next epoch write a side record, unless it is unchanged. A nil v deletes it.
func (c *Epoch) setSideRecord(key string, v any) {
	if value := encodeSide(v); bytes.Equal(value, c.side[key]) {
		delete(c.newSide, key)
	} else {
		c.newSide[key] = value
	}
}

// setSideRecord is like Epoch.setSideRecord, but the change is discarded if the epoch aborts.
func (o *Outcome) setSideRecord(key string, v any) {
	if value := encodeSide(v); !bytes.Equal(value, o.last.side[key]) {
		o.side[key] = value
	}
}

func (o *Outcome) writeSideRecords() error {
	maps.Copy(o.side, o.last.newSide)
	for key, value := range o.side {
		if err := o.appendRecord(sidePrefix+key, value); err != nil {
			return err
		}
	}
	return nil
}

func (c *Epoch) advanceSideRecords(o *Outcome) {
	for key, value := range o.side {
		if value == nil {
			delete(c.side, key)
		} else {
			c.side[key] = value
		}
		if bytes.Equal(c.newSide[key], value) {
			delete(c.newSide, key)
		}
	}
}
