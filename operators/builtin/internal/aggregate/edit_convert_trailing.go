package aggregate

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// convertTrailing converts the state of a trailing aggregate. Buffered rows are stored with their column names, and
// need no conversion.
func convertTrailing(v *converter, w window.Trailing) (err error) {
	if w.Size > 0 {
		err = v.history()
	} else {
		err = v.groups(runningSpace, v.coverageByCount)
	}
	if err == nil {
		err = v.mailboxes()
	}
	if err != nil {
		return err
	}
	return v.copyUnclaimed(nil, waitingSpace, lookaheadSpace)
}

// history converts the stored rows of trailing windows that have a length. Such a row cannot be matched with a row of
// the replay, so an added call lacks all stored rows.
func (v *converter) history() error {
	v.Replay = nil
	r := &entryRewriter{edit: v.edit}
	for _, part := range []struct {
		space   uint8
		layout  statestore.Layout
		rewrite func(dst, src []byte) ([]byte, error)
	}{{trailBatchSpace, trailLayout, r.batch}, {trailKeyedSpace, headLayout, r.keyed}, {trailKeyedSpace + 1, trailLayout, r.keyed}} {
		f, err := v.open(part.space, part.layout, part.layout)
		if err != nil {
			return err
		}
		var rows []byte
		err = v.eachRow(f, func(_ int64, to, old, _ group) (err error) {
			if v.adds() {
				v.lack = operator.LacksStored
			}
			copy(to.words()[:part.layout.Words-1], old.words())
			if rows, err = part.rewrite(rows[:0], old.table.Blob(old.slot, 0)); err != nil || len(rows) == 0 {
				return err
			}
			return to.table.SetBlob(to.slot, 0, rows)
		})
		if err != nil {
			return fmt.Errorf("trailing window state: %w", err)
		}
	}
	return nil
}

// mailboxes converts the values that rows in the lookahead have received. An added call of next() starts without
// values.
func (v *converter) mailboxes() error {
	v.Replay = nil
	f, err := v.open(mailboxSpace, mailboxLayout(v.was.count(nextFunction)), mailboxLayout(v.now.count(nextFunction)))
	if err != nil {
		return err
	}
	return v.eachRow(f, func(_ int64, to, old, _ group) error {
		to.words()[0] = old.words()[0]
		for i, from := range v.from {
			if k := &v.now.calls[i]; from != nil && k.function == nextFunction {
				if err := to.table.SetBlob(to.slot, v.now.rank(k), old.table.Blob(old.slot, v.was.rank(from))); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// rank returns how many calls of the same function precede k, which must point into c.calls.
func (c *computation) rank(k *call) (n int) {
	for i := 0; &c.calls[i] != k; i++ {
		if c.calls[i].function == k.function {
			n++
		}
	}
	return n
}

// entryRewriter gives the entries of stored rows the new layout; see trailRecord.
type entryRewriter struct {
	*edit
	oldWords, words []uint64
	oldParts, parts [][]byte // the blobs, and then the elements
	entry           []byte
}

// batch converts a batch of trailStore and appends it to dst.
func (r *entryRewriter) batch(dst, batch []byte) ([]byte, error) {
	src := unpack.Reader{Src: batch}
	if version := src.Byte(); version != trailVersion {
		return nil, fmt.Errorf("it has version %d; this program reads version %d", version, trailVersion)
	}
	for dst = append(dst, trailVersion); len(src.Src) > 0; {
		whole := src.Bytes(src.Uvarint())
		row := unpack.Reader{Src: whole}
		row.Bytes(row.Uvarint())
		if err := cmp.Or(src.Err, row.Err, r.rewrite(row.Src)); err != nil {
			return nil, err
		}
		key := whole[:len(whole)-len(row.Src)]
		dst = append(append(binary.AppendUvarint(dst, uint64(len(key)+len(r.entry))), key...), r.entry...)
	}
	return dst, nil
}

// keyed converts the rows of a head or chunk of trailKeyed and appends them to dst.
func (r *entryRewriter) keyed(dst, rows []byte) ([]byte, error) {
	for len(rows) > 0 {
		generation, _, entry, rest, err := nextEntry(rows)
		if err = cmp.Or(err, r.rewrite(entry)); err != nil {
			return nil, err
		}
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, generation), uint64(len(r.entry)))
		dst, rows = append(dst, r.entry...), rest
	}
	return dst, nil
}

// rewrite converts one entry to the new layout, and leaves the result in r.entry.
func (r *entryRewriter) rewrite(entry []byte) error {
	was, now := r.was.layout, r.now.layout
	src := unpack.Reader{Src: entry}
	r.entry = binary.AppendVarint(r.entry[:0], src.Varint())
	r.oldWords, r.oldParts = r.oldWords[:0], r.oldParts[:0]
	for range was.Words - was.Blobs {
		r.oldWords = append(r.oldWords, src.Uvarint())
	}
	for range was.Blobs + r.was.elements {
		r.oldParts = append(r.oldParts, readMaybe(&src))
	}
	if len(src.Src) > 0 {
		src.Fail()
	}
	r.words, r.parts = zeroed(r.words, now.Words-now.Blobs), zeroed(r.parts, now.Blobs+r.now.elements)
	for i, from := range r.from {
		k := &r.now.calls[i]
		switch {
		case k.masked && from == nil:
			r.words[k.mask] = 1
		case k.masked && from.masked:
			r.words[k.mask] = r.oldWords[from.mask]
		}
		if from == nil {
			continue
		}
		copy(r.words[k.location.Word:][:k.plan.Words], r.oldWords[from.location.Word:])
		copy(r.parts[k.location.Blob:][:k.plan.Blobs], r.oldParts[from.location.Blob:])
		if k.function == aggfunc.CountDistinct {
			r.parts[now.Blobs+k.location.Element] = r.oldParts[was.Blobs+from.location.Element]
		}
	}
	for _, word := range r.words {
		r.entry = binary.AppendUvarint(r.entry, word)
	}
	for _, part := range r.parts {
		r.entry = appendMaybe(r.entry, part)
	}
	return src.Err
}

// zeroed returns n zero values, in the memory of s.
func zeroed[T any](s []T, n int) []T {
	s = slices.Grow(s[:0], n)[:n]
	clear(s)
	return s
}
