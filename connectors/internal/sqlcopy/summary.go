package sqlcopy

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// pingEvery keeps the server from taking a worker for frozen that only reads events.
const pingEvery = 2 * time.Second

// summary is what the events from an offset to the delivery's end do to the tables, apart from their rows.
type summary struct {
	from      int64
	histories []*history
	byID      map[string]*history
}

// history is one table's part of a summary.
type history struct {
	last        *dbcopy.Table
	definitions map[int64]*dbcopy.Table // the last one for each snapshot
	defaults    map[int]string          // by ID: the literal that older rows have in an added column
	referring   []int                   // the IDs of the columns by which cascades find rows

	begun, compared *dbcopy.Table // of the last Begin of each kind
	ended           bool          // the last snapshot is complete
	dropped         bool
	suspended       *suspension // by the source, and since the last Begin
}

// events calls each for those from an offset on, except for the comparisons of other runs.
func (a *attempt) events(ctx context.Context, from int64, each func(dbcopy.Event) error) error {
	if from >= a.delivery.To {
		return nil
	}
	pinged := time.Now()
	for e, err := range a.decoder.Read(ctx, a.delivery, from, a.delivery.To) {
		if err == nil && time.Since(pinged) >= pingEvery {
			err = a.timed(ctx, func(ctx context.Context) error { return a.conn.Run(ctx, "SELECT 1") })
			pinged = time.Now()
		}
		if err == nil && (e.Comparison == 0 || e.Comparison == a.link.Comparison) {
			e.Table = a.generic.tableOf(e)
			err = each(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt) summarize(ctx context.Context, from int64) error {
	if a.summary.byID != nil && a.summary.from == from {
		return nil
	}
	s := summary{from: from, byID: map[string]*history{}}
	err := a.events(ctx, from, func(e dbcopy.Event) error {
		s.add(a.conn, e)
		return nil
	})
	if err != nil {
		return err
	}
	*a.summary = s
	for id, h := range s.byID {
		if r := a.refusals[id]; r != nil && (h.begun != nil || h.dropped || !reflect.DeepEqual(r.source, h.last)) {
			delete(a.refusals, id)
		}
		a.known[id] = history{last: h.last, suspended: h.suspended}
		if h.dropped {
			delete(a.known, id)
		}
	}
	return nil
}

func (s *summary) of(t *dbcopy.Table) *history {
	h := s.byID[t.ID]
	if h == nil {
		h = &history{last: t, definitions: map[int64]*dbcopy.Table{}, defaults: map[int]string{}}
		s.byID[t.ID], s.histories = h, append(s.histories, h)
	}
	return h
}

func (s *summary) add(d Dialect, e dbcopy.Event) {
	h := s.of(e.Table)
	if e.Comparison != 0 {
		if e.Kind == dbcopy.Begin {
			h.compared = e.Table
		}
		return
	}
	h.last, h.dropped = e.Table, e.Kind == dbcopy.Drop
	switch e.Kind {
	case dbcopy.Define:
		h.addDefaults(d, e)
		h.definitions[e.Table.Snapshot] = e.Table
	case dbcopy.Begin:
		h.begun, h.ended = e.Table, false
		h.suspended = nil
		h.definitions[e.Table.Snapshot] = e.Table
	case dbcopy.End:
		h.ended = true
		h.definitions[e.Table.Snapshot] = e.Table
	case dbcopy.Suspend:
		h.suspended = &suspension{printable(e.Reason), printable(e.Fix), true}
	case dbcopy.Cascade:
		for _, key := range e.ForeignKeys {
			s.of(key.Parent)
			child, id := s.of(key.Child), key.Child.Columns[key.ChildColumns[0]].ID
			if !slices.Contains(child.referring, id) {
				child.referring = append(child.referring, id)
			}
		}
	}
}

// addDefaults notes the value of each column in the first Define that has the column. If the target cannot
// hold that value, fill fails later.
func (h *history) addDefaults(d Dialect, e dbcopy.Event) {
	for i, c := range e.Table.Columns {
		if _, ok := h.defaults[c.ID]; ok {
			continue
		}
		h.defaults[c.ID] = ""
		if e.Rows != nil && !e.Rows.Cols[i].IsNull(0) {
			h.defaults[c.ID], _ = bind(d, e, i).literal(d, 0)
		}
	}
}
