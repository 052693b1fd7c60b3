package deadletter

import (
	"context"
	"errors"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Unresolved calls do for each dead letter of a pipeline that is unresolved: its record has neither been redriven since,
// nor been read again after a rewind.
func Unresolved(ctx context.Context, c *client.Client, p *plan.Plan, env func(*dsl.Node) connectors.Env, rereads redrive.Rereads, do func(*Letter)) error {
	own, err := NewStamp(ctx, c, p, "")
	if err != nil {
		return err
	}
	book := NewBook(c, p.RedriveTopic())
	if _, err = c.DescribeTopic(ctx, p.RedriveTopic()); err == nil { // check first, since a read would wait for the topic to appear
		err = book.Read(ctx, client.LastStable)
	}
	if err != nil && !errors.Is(err, client.ErrUnknownTopic) {
		return err
	}
	redriven := map[redrive.Place]uint64{} // the last epoch in which each record was redriven
	for _, o := range book.Outcomes {
		at := redrive.Place{Split: o.Split, Offset: o.Offset}
		if o.Result != redrive.Refused {
			redriven[at] = max(redriven[at], o.Epoch)
		}
	}
	topics, err := OpenTopics(ctx, c, p, env)
	if err != nil {
		return err
	}
	for _, t := range topics {
		err := t.Read(ctx, client.LastStable, func(l *Letter) {
			at := redrive.Place{Split: l.Split, Offset: l.Offset}
			if (l.Stamp.Pipeline == "" || own.SamePipeline(l.Stamp)) && l.Stamp.Epoch >= redriven[at] && !rereads.ReadAgain(at, l.Stamp.Epoch) {
				do(l)
			}
		})
		if err != nil && !errors.Is(err, client.ErrUnknownTopic) {
			return err
		}
	}
	return nil
}
