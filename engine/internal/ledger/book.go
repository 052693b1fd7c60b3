// Package ledger records how far a pipeline's sinks are ahead of its state.
//
// At the end of bounded input, a flush writes the results of open windows to the sinks of tables, but
// commits no operator state: the input may grow, and the next run resumes those windows. It then
// emits the same results again, or others. Each sink's ledger holds what the flush wrote, so that
// the sink gets only the difference. The sink of a stream gets nothing from a flush, and has entries
// only from older releases. The package knows neither the log nor the sinks.
package ledger

import (
	"errors"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/statestore"
)

// StateName is the stable name of the state that holds the ledgers. No node of a pipeline can have it.
const StateName = "sinks.ledger"

// The state spaces of a Book. A ledger is the namespace given by the hash of its name.
const (
	streamSpace = iota
	tableSpace
)

// Book holds the ledgers of all sinks in one state view, whose epochs the caller commits or aborts.
// An abort invalidates the Book.
//
// The Filter and Hold methods of its ledgers may be called concurrently. All other methods require that
// neither is running.
//
// Invariants:
//
//  1. A stream's sink has received the rows that committed state accounts for, plus its entries.
//  2. A table's sink holds the table in committed state, except for the keys of its entries.
//  3. An entry that an end-of-input flush has seen is tagged with its number, which no other flush has. So the
//     tags of one that has failed mean nothing to the next.
//  4. A flush of one epoch leaves no tags. So it changes nothing if it repeats the last flush.
type Book struct {
	view       *statestore.View
	partitions int32
	endFlush   uint64 // the number of the open end-of-input flush; 0 outside a flush
	keepTags   bool

	mu       sync.Mutex // serializes Filter and Hold
	families [2]*statestore.Tables
	opened   [2][]int64 // the namespaces in use, by space
}

// Open returns the book in v, which must own all state partitions.
func Open(v *statestore.View) (*Book, error) {
	streams, err1 := v.Paged(streamSpace, statestore.Layout{Words: streamWords})
	tables, err2 := v.Paged(tableSpace, statestore.Layout{Words: tableWords + 1, Blobs: 1})
	return &Book{view: v, partitions: int32(len(v.Partitions())), families: [2]*statestore.Tables{streams, tables}}, errors.Join(err1, err2)
}

// BeginEndFlush makes the rows that follow provisional. number must not be 0, and must differ from the number of every
// end-of-input flush that has committed anything.
func (b *Book) BeginEndFlush(number uint64) { b.endFlush = number }

// KeepFlushNumbers makes the entries keep the number of the open end-of-input flush. It is called once the flush has needed a
// second epoch, since clearing the numbers would then rewrite every entry.
func (b *Book) KeepFlushNumbers() { b.keepTags = true }

// DropUnopened deletes the ledgers that Stream and Table have not returned, because their sinks are gone.
func (b *Book) DropUnopened() {
	for space, family := range b.families {
		for _, ns := range family.Namespaces(nil) {
			if !slices.Contains(b.opened[space], ns) {
				family.Drop(ns)
			}
		}
	}
}

// Empty reports whether every sink agrees with the state.
func (b *Book) Empty() bool {
	return !slices.ContainsFunc(b.families[:], func(family *statestore.Tables) bool {
		_, found := family.First()
		return found
	})
}

// entries is the state of one ledger.
type entries struct {
	book   *Book
	family *statestore.Tables
	ns     int64
	// inherited is set if an earlier end-of-input flush left entries. Without such entries, ordinary epochs skip the
	// ledger.
	inherited bool

	pass  pass
	slots []statestore.Slot
	sel   []int32
}

func (b *Book) entries(space int, name string) entries {
	e := entries{book: b, family: b.families[space], ns: int64(xxh3.HashString(name))}
	e.inherited = e.family.Lookup(e.ns) != nil
	b.opened[space] = append(b.opened[space], e.ns)
	return e
}
