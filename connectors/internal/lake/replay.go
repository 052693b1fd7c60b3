package lake

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
)

// passage is the part of an object that a split has read.
type passage struct {
	Object
	first int64 // see position
	until int64
}

// history returns what a split had read at a position and the store still holds, in the order of reading.
func (s *source) history(ctx context.Context, split connectors.Split, until []byte) (passages []passage, e connectors.Extent, err error) {
	end, marks, err := s.resume(split, until)
	if err != nil {
		return nil, e, fmt.Errorf("%w: %w", connectors.ErrNoReplay, err)
	}
	objects, err := s.list(ctx, time.Now())
	if err != nil {
		return nil, e, err
	}
	e.Ended = !s.follow && until != nil && end.name == ""
	for _, o := range objects {
		name := s.store.Name(o.Key)
		switch m, finished := marks[name]; {
		case finished && m.version == o.Version:
			passages, e.Rows = append(passages, passage{o, m.first, toTheEnd}), e.Rows+m.rows
		case name == end.name && o.Version == end.version:
			passages, e.Rows = append(passages, passage{o, end.first, end.offset}), e.Rows+end.row
		}
	}
	if e.Deleted = end.first + end.row - e.Rows; e.Deleted > 0 {
		e.Missing = s.missing(marks, end, passages)
	}
	slices.SortStableFunc(passages, func(a, b passage) int { return cmp.Compare(a.first, b.first) })
	return passages, e, nil
}

// missing names objects that were read and are not among the passages. A run forgets those that it finds gone.
func (s *source) missing(marks map[string]mark, end position, passages []passage) string {
	gone := maps.Clone(marks)
	if end.name != "" {
		gone[end.name] = mark{}
	}
	for _, p := range passages {
		delete(gone, s.store.Name(p.Key))
	}
	switch names := slices.Sorted(maps.Keys(gone)); len(names) {
	case 0:
		return "what earlier runs read from " + s.name() + " and then found removed"
	case 1:
		return names[0]
	default:
		return fmt.Sprintf("%s and %d more", names[0], len(names)-1)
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
	e, r := connectors.Extent{Ended: true}, newTableReader(s, split, nil, false)
	defer r.Close()
	for {
		switch got, err := r.step(ctx); {
		case err != nil:
			return e, fmt.Errorf("%w: %w", connectors.ErrNoReplay, err)
		case got.Complete != 0:
			e.Changed = len(until) > 0 && string(until) != string(got.Next)
			return e, nil
		default:
			e.Rows += int64(got.Batch.Rows)
		}
	}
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
		return p.first < at.first || p.first == at.first && at.name != "" && at.name != s.store.Name(p.Key)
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
		if r.at.first != p.first {
			r.at = position{first: p.first}
		}
		got, err := r.read(ctx, p.Object, p.until)
		if err == nil {
			got.Next = r.at.append(nil)
		}
		if err != io.EOF {
			return got, err
		}
		r.leave("")
	}
	return nil, io.EOF
}

var (
	_ connectors.Replayer = (*source)(nil)
	_ connectors.Marker   = (*source)(nil)
)
