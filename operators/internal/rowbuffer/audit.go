package rowbuffer

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// Kind is the type that stores a Buffer.
type Kind uint8

// The values of Kind.
const (
	OfRows Kind = iota // also a Queue
	OfIndex
	OfRanked
)

// Buffer describes the rows that an operator holds in one state space.
type Buffer struct {
	Kind  Kind
	Space uint8
	// Needs lists the columns that are read from them. Those that are not nullable must have no nulls.
	Needs []columnar.Column
	// Optional names those of them that may be missing; see traits.Lack.
	Optional []string
}

// Audit returns the traits.HeldRows of an operator's buffers.
//
// Stored rows name their columns and types. So the audit needs no record of earlier versions, and finds
// nothing once the rows of such a version are gone.
func Audit(buffers ...Buffer) traits.HeldRows {
	a := &audit{lacking: map[uint64]lacking{}, marks: map[paneID]int64{}, origins: newOrigins()}
	for _, b := range buffers {
		schema, _ := columnar.NewSchema(b.Needs...) // they are a part of a schema
		a.buffers = append(a.buffers, &audited{Buffer: b, schema: schema, block: newBlock(schema), shapes: map[string][]storedColumn{}})
	}
	return a
}

// maxLacking bounds the memory of an audit. Beyond it, later deletes no longer clear the finding.
const maxLacking = 1 << 20

type audit struct {
	buffers []*audited
	lacking map[uint64]lacking // by statestore.Entry.ID
	marks   map[paneID]int64
	origins *origins

	unknown  bool // a row came before its shape, as it can after compaction
	repeated bool
}

type audited struct {
	Buffer
	schema *columnar.Schema
	block  *Block
	shapes map[string][]storedColumn
}

type paneID struct {
	start     int64
	partition int32
	space     uint8
}

// lacking is a stored batch or row that lacks a column.
type lacking struct {
	finding
	pane   paneID
	latest int64 // the time of its last such row
}

type finding struct {
	buffer *audited
	column int
	nulls  bool // the column is there, but has nulls
}

func (a *audit) Columns() string {
	var all []string
	for _, b := range a.buffers {
		for _, c := range b.Needs {
			all = append(all, fmt.Sprintf("%d %q %s %t", b.Space, c.Name, c.Type.Values(), c.Type.Nullable))
		}
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

func (a *audit) Read(e statestore.Entry) error {
	if len(a.lacking) >= maxLacking {
		return nil
	}
	delete(a.lacking, e.ID)
	pane := paneID{e.Namespace, e.Partition, e.Space}
	if e.Deleted() {
		if len(e.Key) == 0 {
			delete(a.marks, pane)
		}
		return nil
	}
	for _, b := range a.buffers {
		layout, ok := b.layoutOf(e.Space)
		if !ok {
			continue
		}
		blob, err := e.Blob(layout)
		if err != nil || blob == nil {
			return err
		}
		b.block.reset()
		switch {
		case e.Space == b.Space+shapeSpace:
			b.shapes[string(e.Key)], err = parseShape(blob, b.schema)
			return err
		case e.Space != b.Space:
			err = a.readRow(b, blob)
		case len(e.Key) > 0:
			err = readBatch(blob, b.schema, b.block, e.Namespace, a.origins)
		case len(blob) == 8:
			a.marks[pane] = int64(binary.LittleEndian.Uint64(blob))
		}
		if l, found := b.lacks(); found && err == nil {
			l.pane = pane
			a.lacking[e.ID] = l
		}
		return err
	}
	return nil
}

// layoutOf returns the layout of a state space, if it has the buffer's rows or shapes.
func (b *Buffer) layoutOf(space uint8) (l statestore.Layout, ok bool) {
	switch space - b.Space {
	case 0, shapeSpace:
		return blobLayout, true
	case externalSortSpace:
		return copiesLayout, true
	case keySpace:
		return keyLayout, b.Kind == OfIndex
	case rowSpace:
		if b.Kind == OfRanked {
			return copiesLayout, true
		}
		return blobLayout, b.Kind == OfIndex
	}
	return l, false
}

// readRow decodes a row that is stored by itself into the buffer's block, if its shape is known.
func (a *audit) readRow(b *audited, src []byte) error {
	d := unpack.Reader{Src: src}
	columns, known := b.shapes[string(d.Bytes(shapeIDBytes))]
	if !known {
		a.unknown = true
		return d.Err
	}
	b.block.Times = append(b.block.Times, columnar.MaxTime) // no mark hides it
	return decodeColumns(&d, columns, b.block)
}

// lacks returns what the rows in the buffer's block lack, preferably a column that is not optional, and takes no null.
func (b *audited) lacks() (l lacking, found bool) {
	rows := b.block
	for i, c := range b.Needs {
		missing, latest := rows.Cols[i].Len() < rows.Len(), columnar.MinTime
		for row := 0; row < rows.Len() && (missing || !c.Type.Nullable); row++ {
			if missing || rows.Cols[i].IsNull(row) {
				latest = max(latest, rows.Times[row])
			}
		}
		if latest == columnar.MinTime {
			continue
		}
		next := lacking{finding: finding{b, i, !missing}, latest: latest}
		if !found || l.optional() || l.takesNull() && !next.takesNull() && !next.optional() {
			l, found = next, true
		}
	}
	return l, found
}

func (l finding) optional() bool {
	return slices.Contains(l.buffer.Optional, l.buffer.Needs[l.column].Name)
}

// takesNull reports whether the column is one of the input whose type allows null.
func (l finding) takesNull() bool {
	c := l.buffer.Needs[l.column]
	return c.Type.Nullable && !strings.HasPrefix(c.Name, "= ")
}

func (l finding) String() string {
	c := l.buffer.Needs[l.column]
	if l.nulls {
		return fmt.Sprintf("rows that it holds have null in the column %s, which cannot be null now", c.Name)
	}
	return fmt.Sprintf("rows that it holds were stored without the column %s of type %s, which is needed now", strings.TrimPrefix(c.Name, "= "), c.Type.Values())
}

func (a *audit) Again() bool {
	again := a.unknown && !a.repeated
	a.repeated = true
	return again
}

func (a *audit) Lack() (worst *traits.Lack) {
	seen := map[finding]bool{}
	for _, l := range a.lacking {
		f := l.finding
		if a.released(l) || seen[f] {
			continue
		}
		seen[f] = true
		// The least text wins, so that a plan and a run say the same.
		lack := &traits.Lack{Text: l.String(), Optional: l.optional()}
		if worst == nil || worst.Optional && !lack.Optional || worst.Optional == lack.Optional && lack.Text < worst.Text {
			worst = lack
		}
	}
	return worst
}

// NullsFit implements operator.NullFiller.
func (a *audit) NullsFit() bool {
	for _, l := range a.lacking {
		if !a.released(l) && !l.takesNull() && !l.optional() {
			return false
		}
	}
	return true
}

// NullsWouldFit implements operator.NullFiller.
func (a *audit) NullsWouldFit() bool {
	for _, l := range a.lacking {
		if !a.released(l) && strings.HasPrefix(l.buffer.Needs[l.column].Name, "= ") {
			return false
		}
	}
	return true
}

// released reports whether the rows that lack a column have all left their pane.
func (a *audit) released(l lacking) bool {
	mark, ok := a.marks[l.pane]
	return ok && l.latest < mark
}

var _ operator.NullFiller = (*audit)(nil)
