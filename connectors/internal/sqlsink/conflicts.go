package sqlsink

import (
	"bytes"
	"context"
	"maps"
	"slices"
)

// The server checks a unique index row by row, so it can reject changes whose result is valid: a value moves
// to a key that is written before the one that gives it up, or two keys swap their values. The loader holds
// such changes back until it has written the others, and then:
//
//  1. tries them again while that makes progress, which resolves chains;
//  2. deletes the remaining keys' rows and inserts them again, which resolves cycles, but only with a Replacer.

// maxRetries is the number of retried rows after which neither step begins another round. A round may
// resolve as little as one row.
const maxRetries = 10_000

// conflict is the last change of a key that other rows have kept out of the table.
type conflict struct {
	row  Row
	line []byte
	// rejected has the rejection of each of the key's changes since one was written.
	rejected []Rejection
}

// conflicts holds them by the text of their keys.
type conflicts map[string]conflict

// hold keeps a rejected change for later.
func (l *loader) hold(r Row, why Rejection) {
	line := l.text[r.Begin:r.End]
	key := l.writer.Key(line)
	l.held[key] = conflict{r, bytes.Clone(line), append(l.held[key].rejected, why)}
}

// supersede forgets the held changes of the keys of rows, which were written.
func (l *loader) supersede(rows []Row) {
	for i := 0; i < len(rows) && len(l.held) > 0; i++ {
		delete(l.held, l.writer.Key(l.text[rows[i].Begin:rows[i].End]))
	}
}

// resolve writes as many of the held changes as it can, and rejects the others.
func (l *loader) resolve(ctx context.Context) error {
	defer l.reset()
	if err := l.retry(ctx); err != nil {
		return err
	}
	if err := l.replace(ctx); err != nil {
		return err
	}
	for _, c := range l.held {
		l.rejected = append(l.rejected, c.rejected...)
	}
	clear(l.held)
	return nil
}

// retry alternates its direction, so that a chain in either takes at most two rounds.
func (l *loader) retry(ctx context.Context) error {
	for tried, backward := 0, true; len(l.held) > 0 && tried < maxRetries; backward = !backward {
		tried += len(l.held)
		failed, err := l.attempt(ctx, l.held, l.writer, backward)
		if err != nil || len(failed) == len(l.held) {
			return err
		}
		l.held = failed
	}
	return nil
}

// replace removes the rows of all held keys before it writes any. A key whose change still fails must keep
// its row, which can be in the way of others, so the round is then undone and repeated without that key.
func (l *loader) replace(ctx context.Context) error {
	r, ok := l.writer.(Replacer)
	if !ok || len(l.held) < 2 {
		return nil
	}
	if ok, err := r.Replaceable(ctx); !ok {
		return err
	}
	for rest, tried := maps.Clone(l.held), 0; len(rest) > 1 && tried < maxRetries; {
		tried += len(rest)
		l.fill(rest, false)
		restoring, err := r.Remove(ctx, l.text)
		if err != nil {
			return err
		}
		failed, err := l.attempt(ctx, rest, restoring, false)
		if err != nil {
			return err
		}
		if len(failed) == 0 {
			maps.DeleteFunc(l.held, rest.has)
			return r.EndReplacement(ctx, true)
		}
		if err := r.EndReplacement(ctx, false); err != nil {
			return err
		}
		maps.DeleteFunc(rest, failed.has)
	}
	return nil
}

func (c conflicts) has(key string, _ conflict) bool { return c[key].line != nil }

// attempt writes some changes, and returns those that fail again.
func (l *loader) attempt(ctx context.Context, changes conflicts, w Writer, backward bool) (conflicts, error) {
	l.fill(changes, backward)
	failed := conflicts{}
	err := l.apply(ctx, w, l.rows, func(rows []Row, fault *RowFault) {
		if fault != nil {
			key := l.writer.Key(l.text[rows[0].Begin:rows[0].End])
			failed[key] = changes[key]
		}
	})
	return failed, err
}

// fill replaces the chunk's rows with changes, in their order or its reverse.
func (l *loader) fill(changes conflicts, backward bool) {
	sorted := slices.SortedFunc(maps.Values(changes), func(a, b conflict) int { return compareIDs(a.row.id, b.row.id) })
	if backward {
		slices.Reverse(sorted)
	}
	l.reset()
	for _, c := range sorted {
		c.row.Begin, c.row.End = len(l.text), len(l.text)+len(c.line)
		l.text, l.rows = append(l.text, c.line...), append(l.rows, c.row)
	}
}
