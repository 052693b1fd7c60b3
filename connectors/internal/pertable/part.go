package pertable

import (
	"context"
	"iter"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// maxHeldBytes bounds the rows of a delivery that stay in memory. It is a variable for tests.
var maxHeldBytes = 32 << 20

// part is what a delivery has for one table, since its last Begin.
type part struct {
	latest      *dbcopy.Table // of any event, for the table's name
	definitions []definition  // empty after only a Drop or a Suspend

	begins, clears, ends bool
	dropped, suspended   bool
	omits                bool // an update lacks large values, which only an SQL target can do without
	audits               bool // it stands for no event; see sink.audit

	// The rows that count are in the events from first on, and before the offset to.
	first    connectors.RowID
	to       int64
	sizes    []recordSize
	removals []dbcopy.Event // among those

	// Many small tables lie between each other, so each would read all of the outbox again. Only large ones do.
	held      []dbcopy.Event
	heldBytes int
	large     bool
}

// definition is one of a table, and the IDs of the columns that it has added as null.
type definition struct {
	*dbcopy.Table
	null []int
}

type recordSize struct {
	offset int64
	bytes  int
}

// divide returns the parts of a delivery, in the order of their first events.
func divide(ctx context.Context, decoder *dbcopy.Decoder, d connectors.Delivery) (parts []*part, _ error) {
	byID, heldBytes := map[string]*part{}, 0
	for e, err := range decoder.Read(ctx, d, d.From, d.To) {
		if err != nil {
			return nil, err
		}
		if e.Comparison != 0 {
			continue
		}
		p := byID[e.Table.ID]
		if p == nil {
			p = &part{first: e.At}
			byID[e.Table.ID], parts = p, append(parts, p)
		}
		heldBytes -= p.heldBytes
		p.add(e)
		if heldBytes+p.heldBytes > maxHeldBytes {
			p.held, p.heldBytes = nil, 0
			p.large = true
		}
		heldBytes += p.heldBytes
	}
	return parts, nil
}

func (p *part) add(e dbcopy.Event) {
	switch e.Kind {
	case dbcopy.Begin:
		*p = part{first: e.At, clears: true, begins: true}
	case dbcopy.Truncate:
		*p = part{first: e.At, clears: true, begins: p.begins, ends: p.ends, suspended: p.suspended, definitions: p.definitions}
	case dbcopy.Change:
		p.addRows(e)
	case dbcopy.Remove:
		p.removals = append(p.removals, e)
	case dbcopy.End:
		p.ends = true
	case dbcopy.Drop:
		p.dropped = true
	case dbcopy.Suspend:
		p.suspended = true
	}
	p.latest, p.to = e.Table, e.At.Offset+1
	if e.Kind == dbcopy.Drop || e.Kind == dbcopy.Suspend || e.Table == p.table() {
		return
	}
	def := definition{Table: e.Table}
	for i, c := range e.Table.Columns {
		if e.Kind == dbcopy.Define && e.Rows != nil && e.Rows.Cols[i].IsNull(0) {
			def.null = append(def.null, c.ID)
		}
	}
	p.definitions = append(p.definitions, def)
}

func (p *part) addRows(e dbcopy.Event) {
	if e.Rows == nil {
		return
	}
	p.omits = p.omits || len(e.Rows.Unchanged) > 0
	bytes := batchBytes(e.Rows)
	if n := len(p.sizes); n == 0 || p.sizes[n-1].offset != e.At.Offset {
		p.sizes = append(p.sizes, recordSize{offset: e.At.Offset})
	}
	p.sizes[len(p.sizes)-1].bytes += bytes
	if !p.large {
		clone := newBuilder(e.Rows.Schema, e.Table.Columns)
		clone.add(e)
		e.Rows = clone.batch()
		p.held, p.heldBytes = append(p.held, e), p.heldBytes+bytes+columnOverhead*len(e.Rows.Cols)
	}
}

// table returns the last definition, or nil.
func (p *part) table() *dbcopy.Table {
	if len(p.definitions) == 0 {
		return nil
	}
	return p.definitions[len(p.definitions)-1].Table
}

// continues reports whether rows of an earlier definition are still right after all of the part's.
func (p *part) continues(from *dbcopy.Table) bool {
	for _, to := range p.definitions {
		sameKey := slices.EqualFunc(from.Key, to.Key, func(i, j int) bool { return from.Columns[i].ID == to.Columns[j].ID })
		if !sameKey || from.Snapshot != to.Snapshot {
			return false
		}
		for _, c := range to.Columns {
			if i := indexOf(from, c.ID); i < 0 && !slices.Contains(to.null, c.ID) || i >= 0 && !sameType(from.Columns[i], c) {
				return false
			}
		}
		from = to.Table
	}
	return true
}

// changes yields the events with rows that count, at the offsets [from, to).
func (p *part) changes(ctx context.Context, d connectors.Delivery, from, to int64) iter.Seq2[dbcopy.Event, error] {
	return func(yield func(dbcopy.Event, error) bool) {
		for _, e := range p.held {
			if from <= e.At.Offset && e.At.Offset < to && !yield(e, nil) {
				return
			}
		}
		if !p.large {
			return
		}
		for e, err := range new(dbcopy.Decoder).Read(ctx, d, from, to) {
			counts := e.Kind == dbcopy.Change && e.Rows != nil && e.Comparison == 0 && e.Table.ID == p.latest.ID &&
				(e.At.Offset > p.first.Offset || e.At.Row >= p.first.Row)
			if (counts || err != nil) && !yield(e, err) {
				return
			}
		}
	}
}

func indexOf(t *dbcopy.Table, columnID int) int {
	return slices.IndexFunc(t.Columns, func(c dbcopy.Column) bool { return c.ID == columnID })
}
