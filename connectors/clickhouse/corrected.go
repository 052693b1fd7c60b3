package clickhouse

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/millrace/millrace/connectors"
)

// An insert without the rejected rows uses up the delivery's token. If the delivery is repeated after the table was
// corrected, it has those rows, and the table drops it with them. Another token would double all the other rows. So:
//
//  1. Where doubling is harmless, the token depends on the rows; see sink.token.
//  2. Within a run, the rows stay rejected.
//  3. What an earlier run has rejected is unknown, so the sink can only report that rows may be lost.

// droppedSQL counts the inserts that the server has taken for repeats, into any table.
const droppedSQL = "SELECT toString(sum(value)) AS blocks FROM system.events WHERE event = 'DuplicatedInsertedBlocks'"

// digest identifies a set of rejected rows.
func digest(rejected []rejection) string {
	h := fnv.New64a()
	for _, r := range rejected {
		fmt.Fprint(h, r.id)
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// leaveOut notes the rejected rows of an insert that may have arrived.
func (a *attempt) leaveOut(rejected []rejection) {
	a.leftOut = map[connectors.RowID]error{}
	for _, r := range rejected {
		a.leftOut[r.id] = r.err
	}
}

// watchDrop returns a function to call after the insert. That reports a loss if the table was altered since an earlier
// run may have sent the delivery, unless the server shows that it has dropped no insert meanwhile.
func (s *sink) watchDrop(ctx context.Context, d connectors.Delivery, t *table) (report func() error, err error) {
	altered := time.Duration(t.UnalteredSeconds-1)*time.Second <= time.Since(d.Opened) // ages, so that the clocks need not agree
	if !s.first.inherited || d.Opened.IsZero() || !altered || !s.needsToken(t) {
		return func() error { return nil }, nil
	}
	before, err := s.countDropped(ctx)
	return func() error {
		after, err := s.countDropped(ctx)
		if err != nil {
			return err
		}
		s.first.inherited = false
		if after == "" || after != before {
			s.env.Lose("repeat_dropped", 0, fmt.Sprintf("%s was altered while the batch of %s was open, and has probably dropped its repeat; "+
				"if it had rejected rows of that batch and takes them now, they are neither there nor error rows: compare the table with the input of that time",
				s.table, d.Opened.UTC().Format(time.RFC3339)))
		}
		return nil
	}, err
}

// countDropped returns "" if the user may not read the count, and fails only in an outage.
func (s *sink) countDropped(ctx context.Context) (string, error) {
	found, err := query[struct{ Blocks string }](ctx, s.client, droppedSQL)
	if errors.Is(err, connectors.ErrTransient) || ctx.Err() != nil {
		return "", err
	}
	if len(found) == 0 {
		return "", nil
	}
	return found[0].Blocks, nil
}
