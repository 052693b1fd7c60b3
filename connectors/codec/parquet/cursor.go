package parquet

import (
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/operators/columnar"
)

// maxHeldBytes limits the decoded pages and dictionaries of all columns of a reader.
const maxHeldBytes = 1 << 30

// slotBytes is about what a slot takes beside its value's bytes: levels, a pick, and a number or offset
// before and after conversion.
const slotBytes = 32

// workspace is what the cursors of a reader share.
type workspace struct {
	decoder
	inflated []byte
	counting []int32 // 0, 1, 2, …
	held     int
}

// count returns the numbers below n.
func (w *workspace) count(n int) []int32 {
	for len(w.counting) < n {
		w.counting = append(w.counting, int32(len(w.counting)))
	}
	return w.counting[:n:n]
}

// hold raises a cursor's share of the memory to bytes. It never falls, since buffers are reused.
func (w *workspace) hold(share *int, bytes int) error {
	if bytes > *share {
		w.held, *share = w.held+bytes-*share, bytes
	}
	if w.held > maxHeldBytes {
		return fmt.Errorf("a page of each column takes more than %d MiB in all: write smaller pages, or use fewer columns", maxHeldBytes>>20)
	}
	return nil
}

// cursor passes over the slots of a leaf, a page at a time.
//
// The values of a page or dictionary are converted to the declared type once. A slot is then an index
// into them, so that any encoding, with nulls or without, reaches a batch by one copy.
type cursor struct {
	pager
	work *workspace
	name string // of the declared column

	plain, dictionary values
	hasDictionary     bool

	// The current page:
	values     *values
	picks      []int32 // by slot
	defs, reps []int32 // by slot; empty if every slot has a value, or begins a row
	at         int

	ownPicks []int32
	err      error // ends the file; the cursor then yields nulls
}

func newCursor(w *workspace, name string, leaf *node, c *conversion) *cursor {
	return &cursor{pager: pager{leaf: leaf}, work: w, name: name, plain: newValues(leaf, c), dictionary: newValues(leaf, c)}
}

// enter begins a row group.
func (c *cursor) enter(f *fetcher, group int) {
	c.codec = f.groups[group].Chunks[c.leaf.column].Meta.Codec
	c.begun = false
	c.hasDictionary = false
	c.picks = nil
	c.at = 0
	c.err = nil
	c.fail(f.open(&c.stream, group, c.leaf.column))
}

func (c *cursor) fail(err error) {
	if err != nil && c.err == nil {
		c.picks = nil
		c.at = 0
		c.err = fmt.Errorf("column %s: %w", c.name, err)
	}
}

// more reports whether the chunk has another slot, and loads its page.
func (c *cursor) more() bool { return c.at < len(c.picks) || c.nextPage() }

// need is more for a slot that must exist.
func (c *cursor) need() bool {
	if !c.more() {
		c.fail(damaged("it has fewer rows than its row group"))
	}
	return c.err == nil
}

// def returns the definition level of the next slot.
func (c *cursor) def() uint8 {
	switch {
	case !c.need():
		return 0
	case len(c.defs) == 0:
		return c.leaf.def
	}
	return uint8(c.defs[c.at])
}

// rep returns the repetition level of the next slot, or 0 at the end.
func (c *cursor) rep() uint8 {
	if !c.more() || len(c.reps) == 0 {
		return 0
	}
	return uint8(c.reps[c.at])
}

// advance passes over a slot.
func (c *cursor) advance() {
	if c.need() {
		c.at++
	}
}

// skipRows passes over n rows.
func (c *cursor) skipRows(n int64) {
	for n > 0 && c.need() {
		step := 1
		if c.leaf.rep == 0 {
			step = int(min(n, int64(len(c.picks)-c.at)))
		}
		for c.at += step; c.leaf.rep > 0 && c.rep() > 0; {
			c.at++
		}
		n -= int64(step)
	}
}

// fits returns how many slots, at least one, can be taken from the page within about so many bytes.
func (c *cursor) fits(bytes int) int {
	if !c.need() {
		return 1
	}
	return max(1, min(len(c.picks)-c.at, bytes/(1+c.values.longest)))
}

// take appends n slots of the page to out, and reports those that do not fit its type.
func (c *cursor) take(out *columnar.Buffer, n int, fault func(i int, err error)) {
	if !c.need() {
		out.AppendNull()
		return
	}
	picks := c.picks[c.at : c.at+n]
	c.at += n
	c.values.appendTo(out, picks, c.values == &c.plain)
	if !c.values.faulty {
		return
	}
	for i, pick := range picks {
		if err := c.values.fault(pick); err != nil {
			fault(i, &diagnosis.BadValue{Column: c.name, Cause: err, InColumn: true})
		}
	}
}

func (c *cursor) nextPage() bool {
	for c.err == nil {
		p, err := c.next(&c.work.inflated)
		switch {
		case err == io.EOF:
			return false
		case err != nil:
		case p.dictionary:
			c.hasDictionary, err = true, c.dictionary.decode(c.work, p, p.slots)
		default:
			if err = c.decodePage(p); err == nil {
				return true
			}
		}
		c.fail(err)
	}
	return false
}

func (c *cursor) decodePage(p page) (err error) {
	if err := c.work.hold(&c.plain.share, len(p.values)+p.slots*slotBytes); err != nil {
		return err
	}
	if c.reps, err = c.levels(c.reps, p.reps, p.slots, c.leaf.rep, 0); err != nil {
		return err
	}
	if c.defs, err = c.levels(c.defs, p.defs, p.slots, c.leaf.def, c.leaf.def); err != nil {
		return err
	}
	n := p.slots
	for _, def := range c.defs {
		if def != int32(c.leaf.def) {
			n--
		}
	}
	//lint:ignore SA1019 older writers use that name
	if p.encoding == format.RLEDictionary || p.encoding == format.PlainDictionary {
		c.values, err = &c.dictionary, c.decodeIndexes(p.values, n)
	} else if err = c.plain.decode(c.work, p, n); err == nil {
		c.values, c.picks = &c.plain, c.work.count(n)
	}
	if err != nil {
		return err
	}
	c.at = 0
	if c.values.setNull(n < p.slots) {
		c.spread(p.slots)
	}
	return nil
}

// levels decodes n levels. It returns none if they all have the usual value.
func (c *cursor) levels(dst []int32, runs []byte, n int, highest, usual uint8) ([]int32, error) {
	if highest == 0 || isOneRun(runs, n, usual) {
		return dst[:0], nil
	}
	dst = sized(dst, n)
	if err := c.work.runs(dst, runs, levelBits(highest)); err != nil {
		return dst, err
	}
	if !allBelow(dst, int(highest)+1) {
		return dst, damaged("a page has a level beyond its schema")
	}
	return dst, nil
}

func allBelow(numbers []int32, end int) bool {
	var highest uint32
	for _, v := range numbers {
		highest = max(highest, uint32(v))
	}
	return int64(highest) < int64(end)
}

func (c *cursor) decodeIndexes(src []byte, n int) error {
	c.ownPicks = sized(c.ownPicks, n)
	c.picks = c.ownPicks
	if n == 0 {
		return nil
	}
	if len(src) == 0 {
		return errShortPage
	}
	if err := c.work.runs(c.picks, src[1:], int(src[0])); err != nil {
		return err
	}
	if !c.hasDictionary || !allBelow(c.picks, c.dictionary.count) {
		return damaged("a page refers to a value that its dictionary lacks")
	}
	return nil
}

// spread turns the picks of the values into those of all slots. It goes backwards, so it can work in place.
func (c *cursor) spread(slots int) {
	from := c.picks
	null := int32(c.values.count)
	present := int32(c.leaf.def)
	c.ownPicks = sized(c.ownPicks, slots)
	c.picks = c.ownPicks
	for i, j := slots-1, len(from)-1; i >= 0; i-- {
		if c.defs[i] == present {
			c.picks[i] = from[j]
			j--
		} else {
			c.picks[i] = null
		}
	}
}
