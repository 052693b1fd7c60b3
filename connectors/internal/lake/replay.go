package lake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
)

// passage is a span of an object that a split has read.
type passage struct {
	Object
	span
	from  int64 // the rows before it
	until int64 // see rows.read
}

// holds reports whether a row with an offset of the split was read in the passage.
func (p passage) holds(offset int64) bool { return p.first+p.from < offset && offset <= p.first+p.rows }

// passagesOf returns what the split has read of an object, which it knows by a name.
func (m *memory) passagesOf(name string, o Object) (passages []passage) {
	finished, marked := m.marks[name]
	spans, last := finished.earlier, passage{Object: o, span: finished.span, until: toTheEnd}
	switch {
	case name == m.at.name:
		spans = finished.spansBefore(m.at.first)
		last.span = span{m.at.first, m.at.row}
		last.until = m.at.offset
	case !marked:
		return nil
	case finished.size > 0: // a container may have grown
		last.until = last.rows
	}
	for _, s := range spans {
		passages, last.from = append(passages, passage{o, s, last.from, s.rows}), s.rows
	}
	return append(passages, last)
}

// locate returns what a split has read and the store still holds, in the order of reading, and the names by which
// the split knows those objects.
func (s *source) locate(ctx context.Context, split string, m *memory) (passages []passage, names map[string]bool, err error) {
	objects, err := s.list(ctx, time.Now())
	if err != nil {
		return nil, nil, err
	}
	findings, err := s.recognize(ctx, objects, split, m, false)
	if errors.Is(err, ErrChanged) {
		err = connectors.Transient(err)
	}
	names = map[string]bool{}
	for _, f := range findings {
		if f.was.split == split && (f.verdict == same || f.verdict == grown) {
			passages, names[f.was.name] = append(passages, m.passagesOf(f.was.name, f.Object)...), true
		}
	}
	slices.SortStableFunc(passages, func(a, b passage) int { return cmp.Compare(a.first+a.from, b.first+b.from) })
	return passages, names, err
}

// history returns the passages of a split up to a position.
func (s *source) history(ctx context.Context, split connectors.Split, until []byte) (passages []passage, e connectors.Extent, err error) {
	end, marks, err := s.resume(split, until)
	if err != nil {
		return nil, e, fmt.Errorf("%w: %w", connectors.ErrNoReplay, err)
	}
	passages, found, err := s.locate(ctx, split.ID, &memory{marks, end})
	if err != nil {
		return nil, e, err
	}
	e.Ended = !s.follow && until != nil && end.name == ""
	for _, p := range passages {
		e.Rows += p.rows - p.from
	}
	if e.Deleted = end.first + end.row - e.Rows; e.Deleted > 0 {
		e.Missing = s.missing(marks, end, found)
	}
	return passages, e, nil
}

// missing names objects that were read and not found. A run remembers only maxAbsent of those that it finds gone.
func (s *source) missing(marks map[string]mark, end position, found map[string]bool) string {
	gone := maps.Clone(marks)
	if end.name != "" {
		gone[end.name] = mark{}
	}
	maps.DeleteFunc(gone, func(name string, _ mark) bool { return found[name] })
	switch names := slices.Sorted(maps.Keys(gone)); len(names) {
	case 0:
		return "what earlier runs read from " + s.name() + " and then found removed"
	case 1:
		return nameOf(names[0])
	default:
		return fmt.Sprintf("%s and %d more", nameOf(names[0]), len(names)-1)
	}
}

// Extent implements connectors.Replayer. It counts the lines of text as rows.
func (s *source) Extent(ctx context.Context, split connectors.Split, until []byte) (connectors.Extent, error) {
	if s.whole {
		return s.tableExtent(ctx, split, until)
	}
	_, e, err := s.history(ctx, split, until)
	return e, err
}

// Restarts reports that a split which is opened without a position and marks has its objects again.
func (s *source) Restarts(connectors.Split, []byte) bool { return true }

// tableExtent reads the table to count its rows.
func (s *source) tableExtent(ctx context.Context, split connectors.Split, until []byte) (connectors.Extent, error) {
	r := newTableReader(s, split, nil, false)
	rows, err := r.scans.CountRows(ctx)
	return connectors.Extent{Ended: true, Rows: rows, Changed: err == nil && len(until) > 0 && string(until) != string(r.scans.Position)}, err
}

// Replay implements connectors.Replayer. Earlier versions of a table are gone, so it is read as it is now.
func (s *source) Replay(ctx context.Context, split connectors.Split, from, until []byte) (connectors.Reader, error) {
	if s.whole {
		return s.start(ctx, from, newTableReader(s, split, from, false)), nil
	}
	at, err := parsePosition(from)
	if err != nil {
		return nil, err
	}
	passages, _, err := s.history(ctx, split, until)
	if err != nil {
		return nil, err
	}
	passages = slices.DeleteFunc(passages, func(p passage) bool {
		return p.first+p.from < at.first+at.row && (p.first != at.first || at.name != s.store.Name(p.Key))
	})
	return s.start(ctx, at.append(nil), &replayReader{newObjectReader(s, split, at), passages}), nil
}

// replayReader gives the rows the offsets that they had.
type replayReader struct {
	objectReader
	passages []passage
}

func (r *replayReader) step(ctx context.Context) (*connectors.Read, error) {
	for ; len(r.passages) > 0; r.passages = r.passages[1:] {
		p := r.passages[0]
		if r.at.first != p.first || r.at.name != r.store.Name(p.Key) {
			r.at = position{first: p.first, progress: progress{p.from, p.from}}
		}
		got, err := r.read(ctx, p.Object, p.until)
		if err == nil {
			got.Next = r.at.append(nil)
		}
		if err != io.EOF {
			return got, err
		}
		r.leave()
	}
	return nil, io.EOF
}
