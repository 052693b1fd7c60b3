package aggregate

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// trailKeyed is the state layout for rows that do not all fit in memory. It can read the rows of a single key.
//
// A state key per row would need a range read for every key that is not in memory, even a new key, and ranges are read
// one at a time and without Bloom filters. So each key has a head: a state entry that holds the key's latest rows, and
// is found by a batched look-up. When there are many keys, most have no other rows. Once a head's rows reach chunkBytes
// they are sealed into a chunk, so that an epoch rewrites little of a long window.
//
//	head   key                      -> the words below, rows
//	chunk  key, headLast, its index -> rows
//	rows   of each: generation (uvarint, see trailExpiry), length (uvarint), entry (see trailRecord)
//
// For time windows, a namespace is a pane at least as long as the window: a window lies in two panes,
// and idle keys expire with their pane. For count windows there is one namespace, and a key's obsolete
// rows are deleted as it gets new ones.
//
//  1. A key's rows are in the order of writing, and no row of a chunk is beyond the headLast in its name.
type trailKeyed struct {
	window        window.Trailing
	length        int64 // of a pane; 0 if the window is a number of rows
	heads, chunks *statestore.Tables
	expiry        trailExpiry

	// The head that begin has selected, and its rows until end stores them.
	pane int64
	head statestore.Slot
	rows []byte

	copied       []byte // the rows that read has returned
	cursor       statestore.Cursor
	keys, one    statekey.Builder
	obsolete     []statestore.Slot
	key          []byte
	lower, upper []byte
}

// Words of a head. Times and numbers are encoded by columnar.OrderedInt64, so 0 is below all.
const (
	headLast   = iota // the greatest time or number of the key's rows in the pane
	headSealed        // headLast when the last chunk was sealed
	headChunks        // the number of chunks ever sealed
	headWords
)

var headLayout = statestore.Layout{Words: headWords + 1, Blobs: 1}

// chunkBytes is the size from which rows are sealed. It weighs the bytes that an epoch rewrites for a
// key against the number of chunks.
const chunkBytes = 512

// open opens the heads in a space and the chunks in the next space. unit is the length of trailStore's panes in
// microseconds. Each of those panes lies within one pane of k.
func (k *trailKeyed) open(v *statestore.View, space uint8, w window.Trailing, unit int64) (err error) {
	k.window = w
	if !w.Rows {
		k.length = (w.Size + unit - 1) / unit * unit
	}
	if k.heads, err = v.Paged(space, headLayout); err != nil {
		return err
	}
	if k.chunks, err = v.Paged(space+1, trailLayout); err != nil {
		return err
	}
	return k.expiry.open(v)
}

// paneOf returns the namespace of a row's time or number.
func (k *trailKeyed) paneOf(at int64) int64 {
	if k.window.Rows {
		return 0
	}
	return paneOf(at, k.length)
}

// last returns the greatest time or number under a head, or MinInt64 if the head is new.
func (k *trailKeyed) last(pane int64, head statestore.Slot) int64 {
	return columnar.FromOrderedInt64(k.heads.At(pane).Words()[head+headLast])
}

// read calls fn with each row of a head's key in a pane whose time or number is in (after, upTo]. The entries are valid
// until releaseCopies. After each chunk it calls done, and stops if that fails.
func (k *trailKeyed) read(pane int64, head statestore.Slot, after, upTo int64, fn func(at int64, entry []byte), done func() error) error {
	if k.last(pane, head) <= after {
		return nil
	}
	heads := k.heads.At(pane)
	decode := func(rows []byte) error {
		for rows = k.copy(rows); len(rows) > 0; {
			generation, at, entry, rest, err := nextEntry(rows)
			if err != nil {
				return err
			}
			rows = rest
			if after < at && at <= upTo && !k.expiry.expired(heads.Partition(head), generation, at) {
				fn(at, entry)
			}
		}
		return done()
	}
	if columnar.FromOrderedInt64(heads.Words()[head+headSealed]) > after {
		c := &k.cursor
		for c.Open(k.chunks.At(pane), k.span(heads, head, after, math.MaxInt64-1)); c.Next(); {
			for _, chunk := range c.Slots {
				if err := decode(c.Page.Blob(chunk, 0)); err != nil {
					return err
				}
			}
		}
		if err := c.Err(); err != nil {
			return err
		}
	}
	return decode(heads.Blob(head, 0))
}

// copy returns a copy of rows that is valid until releaseCopies.
func (k *trailKeyed) copy(rows []byte) []byte {
	if len(rows) > cap(k.copied)-len(k.copied) {
		k.copied = make([]byte, 0, max(len(rows), 32*chunkBytes))
	}
	k.copied = append(k.copied, rows...)
	return k.copied[len(k.copied)-len(rows):]
}

// releaseCopies reuses the memory of the entries that were read.
func (k *trailKeyed) releaseCopies() { k.copied = k.copied[:0] }

// span returns the range of a key's chunks that are named by a time or number in (after, upTo].
func (k *trailKeyed) span(heads *statestore.Table, head statestore.Slot, after, upTo int64) statestore.Span {
	k.key = heads.Key(k.key[:0], head)
	k.lower = binary.BigEndian.AppendUint64(append(k.lower[:0], k.key...), columnar.OrderedInt64(after+1))
	k.upper = binary.BigEndian.AppendUint64(append(k.upper[:0], k.key...), columnar.OrderedInt64(upTo+1))
	return statestore.Span{Partition: heads.Partition(head), From: k.lower, To: k.upper}
}

// nextEntry decodes the first row of a head or chunk, and returns the remaining rows.
func nextEntry(rows []byte) (generation uint64, at int64, entry, rest []byte, err error) {
	src := unpack.Reader{Src: rows}
	generation = src.Uvarint()
	entry = src.Bytes(src.Uvarint())
	row := unpack.Reader{Src: entry}
	at = row.Varint()
	if err := cmp.Or(src.Err, row.Err); err != nil {
		return 0, 0, nil, nil, fmt.Errorf("trailing window state: %w", err)
	}
	return generation, at, entry, src.Src, nil
}

// begin selects a head, upserted in this epoch, for the calls of write up to end.
func (k *trailKeyed) begin(pane int64, head statestore.Slot) {
	k.pane, k.head = pane, head
	k.rows = append(k.rows[:0], k.heads.At(pane).Blob(head, 0)...)
}

// write is a trailWriter for rows of the selected head.
func (k *trailKeyed) write(_ *columnar.Keys, _ int32, at int64, entry []byte) error {
	heads := k.heads.At(k.pane)
	generation, err := k.expiry.generationOf(heads.Partition(k.head), at)
	if err != nil {
		return err
	}
	last := &heads.Words()[k.head+headLast]
	*last = max(*last, columnar.OrderedInt64(at))
	k.rows = binary.AppendUvarint(k.rows, generation)
	if k.rows = append(binary.AppendUvarint(k.rows, uint64(len(entry))), entry...); len(k.rows) < trailBatch {
		return nil
	}
	return k.end()
}

// end stores the rows of the selected head.
func (k *trailKeyed) end() error {
	if k.window.Rows {
		if err := k.trim(k.last(k.pane, k.head) - k.window.Size); err != nil {
			return err
		}
	}
	heads := k.heads.At(k.pane)
	if len(k.rows) < chunkBytes {
		return heads.SetBlob(k.head, 0, k.rows)
	}
	return cmp.Or(k.seal(heads), heads.SetBlob(k.head, 0, nil))
}

// trim removes the leading rows up to a number from the selected head.
func (k *trailKeyed) trim(upTo int64) error {
	rows := k.rows
	for len(rows) > 0 {
		_, at, _, rest, err := nextEntry(rows)
		if err != nil {
			return err
		}
		if at > upTo {
			break
		}
		rows = rest
	}
	k.rows = slices.Delete(k.rows, 0, len(k.rows)-len(rows))
	return nil
}

// seal moves the rows of the selected head to a new chunk. For a count window it also deletes the chunks that have left
// the window since the previous seal.
func (k *trailKeyed) seal(heads *statestore.Table) error {
	w, chunks := heads.Words()[k.head:], k.chunks.At(k.pane)
	if k.window.Rows && w[headChunks] > 0 {
		size := k.window.Size
		passed := k.span(heads, k.head, columnar.FromOrderedInt64(w[headSealed])-size, columnar.FromOrderedInt64(w[headLast])-size)
		var err error
		if k.obsolete, err = chunks.FetchRange(passed, k.obsolete[:0]); err != nil {
			return err
		}
		if err := removeAll(chunks, k.obsolete); err != nil {
			return err
		}
	}
	k.key = binary.BigEndian.AppendUint64(heads.Key(k.key[:0], k.head), w[headLast])
	k.key = binary.BigEndian.AppendUint32(k.key, uint32(w[headChunks])) // keeps rows of one time in order
	w[headSealed], w[headChunks] = w[headLast], w[headChunks]+1
	chunk, err := k.one.UpsertOne(chunks, heads.Partition(k.head), k.key)
	if err != nil {
		return err
	}
	err = chunks.SetBlob(chunk, 0, k.rows)
	k.rows = k.rows[:0]
	return err
}

// importBatch stores the rows of one of trailStore's batches.
func (k *trailKeyed) importBatch(batch []trailRecord) error {
	if len(batch) == 0 {
		return nil
	}
	k.keys.Reset()
	for _, r := range batch {
		k.keys.Add(r.partition, r.key, nil)
	}
	pane := k.paneOf(batch[0].at)
	heads, err := k.keys.Upsert(k.heads.At(pane))
	if err != nil {
		return err
	}
	for i, r := range batch {
		if i == 0 || heads[i] != heads[i-1] {
			k.begin(pane, heads[i])
		}
		err := k.write(nil, 0, r.at, r.entry)
		if err == nil && (i+1 == len(batch) || heads[i+1] != heads[i]) {
			err = k.end()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// evict drops the panes that end at a time or before.
func (k *trailKeyed) evict(upTo int64) {
	dropPanes(k.heads, k.length, upTo)
	dropPanes(k.chunks, k.length, upTo)
}
