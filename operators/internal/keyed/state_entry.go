package keyed

import (
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// The words of a key's row in state. Each word is encoded so that zero is its initial value.
const (
	timerWord   = iota
	listedWord  // the time under which the timer queue has the key
	lastWord    // the time of the key's latest row
	repeatsWord // see maxRepeats
	formatWord  // the hash of the state's format; see Migrator
	stateWord   // the blob with the Handler's state
	entryWords
)

var entryLayout = statestore.Layout{Words: entryWords, Blobs: 1}

// entry is a key's row, upserted in this epoch. It is valid until the table's next Upsert.
type entry struct {
	table *statestore.Table
	slot  statestore.Slot
	words *[entryWords]uint64
}

func entryAt(t *statestore.Table, slot statestore.Slot) entry {
	return entry{t, slot, (*[entryWords]uint64)(t.Words()[slot:])}
}

func (e entry) timer() int64  { return int64(e.words[timerWord]) ^ Never }
func (e entry) listed() int64 { return int64(e.words[listedWord]) ^ Never }
func (e entry) last() int64   { return int64(e.words[lastWord]) ^ columnar.MinTime }

func (e entry) setTimer(t int64)  { e.words[timerWord] = uint64(t ^ Never) }
func (e entry) setListed(t int64) { e.words[listedWord] = uint64(t ^ Never) }
func (e entry) setLast(t int64)   { e.words[lastWord] = uint64(t ^ columnar.MinTime) }

func (e entry) state() []byte { return e.table.Blob(e.slot, 0) }

func (e entry) setState(state []byte, format uint64) error {
	if len(state) == 0 {
		state, format = nil, 0
	}
	e.words[formatWord] = format
	return e.table.SetBlob(e.slot, 0, state)
}

// empty reports whether the key has neither state nor timer.
func (e entry) empty() bool { return e.words[timerWord] == 0 && e.words[stateWord] == 0 }
