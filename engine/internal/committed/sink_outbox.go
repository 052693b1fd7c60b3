package committed

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// Outbox is what an epoch records about a sink's outbox: the internal topic in which committed rows wait for their
// delivery to a remote target. It is immutable once an epoch holds it.
type Outbox struct {
	UID        UID              `json:"uid"`
	TopicID    string           `json:"topic_id,omitempty"` // in hex
	Shape      OutboxShape      `json:"shape"`
	Partitions []OutboxProgress `json:"partitions"`
	// Continues is set if an earlier outbox of the sink has delivered to the same target.
	Continues bool `json:"continues,omitempty"`
	// Inherits is set if the target must still have the rows that the earlier outbox has delivered.
	Inherits bool `json:"inherits,omitempty"`
	// Unchecked is set while the target must still be asked for the results of an earlier run. No rows are sent until then.
	Unchecked bool `json:"unchecked,omitempty"`
}

// FreshStart is what a worker knows about the results of an earlier run in the targets of its sinks.
type FreshStart struct {
	// Unchecked lists the targets that were down when the pipeline started from scratch, by OutboxShape.Target.
	Unchecked []string
	// Accepted lists the sinks whose targets the user takes as they are.
	Accepted []*dsl.Node
}

// OutboxProgress is how far one partition has been written and delivered:
//
//	Start ≤ Kept ≤ Done ≤ To ≤ End
//	               └ open ┘└ waiting ┘
type OutboxProgress struct {
	Start int64 `json:"start"` // the offset at which the outbox's UID began
	Done  int64 `json:"done"`  // the target has all rows before this offset
	To    int64 `json:"to"`    // the end of the open delivery, or Done
	End   int64 `json:"end"`   // the end of the last epoch that wrote rows

	// Nonce and OpenedMs describe the delivery that was opened last; see connectors.Delivery.
	Nonce    string `json:"nonce,omitempty"`
	OpenedMs int64  `json:"opened_ms,omitempty"`
	// Resent is the end of the rows that may have been delivered under other IDs, although Done does not say so.
	Resent int64 `json:"resent,omitempty"`
	// Target is the last connectors.Finding.Target.
	Target string `json:"target,omitempty"`

	Open    Tally `json:"open,omitzero"`
	Waiting Tally `json:"waiting,omitzero"`
	// SinceMs is when the oldest waiting row was written.
	SinceMs int64 `json:"since_ms,omitempty"`

	// Partial counts the waiting rows that have followed the last whole epoch, after which the sink has only complete
	// transactions of its changefeed. If there are any such rows, they begin at the offset Whole.
	Partial Tally `json:"partial,omitzero"`
	Whole   int64 `json:"whole,omitempty"`

	// Kept is the value that Done had at the time KeptMs. The records before Kept are the next to be deleted.
	Kept   int64 `json:"kept"`
	KeptMs int64 `json:"kept_ms"`
}

// Deliverable returns the end of the rows that need not wait for a whole epoch.
func (p OutboxProgress) Deliverable() int64 {
	if p.Partial.Rows > 0 {
		return p.Whole
	}
	return p.End
}

// Tally counts rows and their encoded bytes.
type Tally struct {
	Rows  int64 `json:"rows"`
	Bytes int64 `json:"bytes"`
}

// Plus returns the sum of both.
func (t Tally) Plus(o Tally) Tally { return Tally{t.Rows + o.Rows, t.Bytes + o.Bytes} }

// Minus returns the difference, which is never negative.
func (t Tally) Minus(o Tally) Tally { return Tally{max(t.Rows-o.Rows, 0), max(t.Bytes-o.Bytes, 0)} }

// Backlog counts the rows that the target does not have yet, and reports whether there are any. Without transactions the
// count may be too low, since failed epochs leave rows that were never counted.
func (o *Outbox) Backlog() (all Tally, waits bool) {
	for _, p := range o.Partitions {
		all, waits = all.Plus(p.Open).Plus(p.Waiting), waits || p.Done < p.End
	}
	return all, waits
}

// continueFrom makes a new outbox continue where an earlier outbox has left the same target.
func (o *Outbox) continueFrom(earlier Outbox) {
	delivered, target := false, ""
	for _, p := range earlier.Partitions {
		delivered, target = delivered || p.Done > p.Start, cmp.Or(target, p.Target)
	}
	o.Continues, o.Inherits = earlier.Continues || delivered, earlier.Inherits || delivered
	for i := range o.Partitions {
		o.Partitions[i].Target = target
	}
}

// restarted returns the outbox under a new UID that expects nothing of the target. Its rows still wait.
func (o Outbox) restarted() Outbox {
	o.UID = UID(connectors.NewUID())
	o.Continues = true
	o.Inherits = false
	o.Partitions = slices.Clone(o.Partitions)
	for i := range o.Partitions {
		p := &o.Partitions[i]
		p.Start = p.Done
		p.Kept = p.Done
		p.Target = ""
		p.OpenedMs = max(p.OpenedMs, connectors.UID(o.UID).Time().UnixMilli())
	}
	return o
}

// RestartOutbox makes PrepareOutboxes begin a new UID for a broken sink.
func (s *RecoveryScan) RestartOutbox(as string, keepRows bool) {
	s.restarts = merged(s.restarts, map[string]bool{as: keepRows})
}

// OutboxShape holds hashes of all that decides what a waiting row means and where it goes.
type OutboxShape struct {
	Target  string `json:"target"`
	Columns string `json:"columns"`
	Layout  string `json:"layout"`
	Writers int    `json:"writers"`
}

// ShapeOf returns the shape of a sink's outbox.
func ShapeOf(n *dsl.Node) OutboxShape {
	p := n.Sink.Outbox
	return OutboxShape{
		Target: digest(func(w io.Writer) { fmt.Fprintf(w, "%q %q", n.Verb, n.Sink.Target) }),
		Columns: digest(func(w io.Writer) {
			for _, c := range slices.Concat(n.Schema.Columns, p.Extra) {
				fmt.Fprintf(w, "%q %q %s\n", c.Name, c.Path(), c.Type)
			}
			for _, k := range n.Key {
				fmt.Fprintf(w, "key %q\n", k.Text)
			}
			fmt.Fprint(w, n.Table != nil)
		}),
		Layout:  digest(func(w io.Writer) { io.WriteString(w, p.Layout) }),
		Writers: plan.Writers(n),
	}
}

// Change names what differs in a new shape, or returns "".
func (s OutboxShape) Change(now OutboxShape) string {
	switch {
	case s.Target != now.Target:
		return "its target has changed"
	case s.Columns != now.Columns:
		return "its columns or its key have changed"
	case s.Layout != now.Layout:
		return "the settings that lay out its rows have changed"
	case s.Writers != now.Writers:
		return fmt.Sprintf("writers has changed from %d to %d", s.Writers, now.Writers)
	}
	return ""
}

// SetOutboxes records the progress of all outboxes, by stable name. Without this call, the epoch repeats the last epoch's
// progress.
func (o *Outcome) SetOutboxes(all map[string]Outbox) { o.Sinks.Outboxes = all }

// findOutboxLosses returns, by stable name, why an outbox cannot continue where its record stands.
func (l *Log) findOutboxLosses(ctx context.Context, recorded map[string]Outbox) (map[string]string, error) {
	losses := map[string]string{}
	for as, box := range recorded {
		loss, err := l.findOutboxLoss(ctx, l.plan.OutboxTopic(as), box)
		if err != nil && !l.mayIgnore(err) {
			return nil, err
		}
		if loss != "" {
			losses[as] = loss
		}
	}
	return losses, nil
}

func (l *Log) findOutboxLoss(ctx context.Context, topic string, box Outbox) (string, error) {
	t, err := l.client.DescribeTopic(ctx, topic)
	switch {
	case errors.Is(err, client.ErrUnknownTopic):
		return fmt.Sprintf("topic %s was deleted", topic), nil
	case err != nil:
		return "", err
	case !box.IsIn(t):
		return fmt.Sprintf("topic %s was deleted and created again", topic), nil
	}
	all := logrange.Partitions(topic, len(box.Partitions))
	starts, err := l.client.ListOffsets(ctx, client.Earliest, all...)
	if err != nil {
		return "", err
	}
	ends, err := l.endsReaching(ctx, all, func(i int) int64 { return box.Partitions[i].End - 1 })
	if err != nil {
		return "", err
	}
	for i, tp := range all {
		if p := box.Partitions[i]; starts[tp] > p.Done {
			return offsetRange(tp, p.Done, starts[tp]) + " are gone", nil
		} else if ends[tp] < p.End-1 { // the commit marker may be on its way
			return offsetRange(tp, ends[tp], p.End) + " are gone", nil
		}
	}
	return "", nil
}

// IsIn reports whether t is the topic that the record describes, as far as the cluster tells.
func (o *Outbox) IsIn(t *client.Topic) bool {
	return len(t.Partitions) >= len(o.Partitions) && (o.TopicID == "" || t.ID == [16]byte{} || o.TopicID == hex.EncodeToString(t.ID[:]))
}

// Redirected returns the outbox with the sink's present target if it is unchecked, since it has then sent no row yet.
func (o Outbox) Redirected(sink *dsl.Node) Outbox {
	if o.Unchecked {
		o.Shape.Target = ShapeOf(sink).Target
	}
	return o
}

// PrepareOutboxes makes the next epoch record the outboxes of the present pipeline. An outbox that is new, has another
// shape or has lost records begins a new UID at its topic's end. The caller has made sure that the waiting rows may be
// discarded.
func (l *Log) PrepareOutboxes(ctx context.Context, last *Epoch, found *RecoveryScan, fresh FreshStart) error {
	gone, now := maps.Clone(last.Sinks.Outboxes), map[string]Outbox{}
	for _, n := range l.plan.Outboxes() {
		as := last.Names.Of(n)
		box, known := gone[as]
		keepRows, restarts := found.restarts[as]
		if restarts {
			box, last.mustCommit = box.restarted(), true
		}
		if moved := box.Redirected(n); moved.Shape != box.Shape {
			box, last.mustCommit = moved, true
		}
		if !known || box.Shape != ShapeOf(n) || found.OutboxLosses[as] != "" || restarts && !keepRows {
			earlier := box
			var err error
			if box, err = l.newOutbox(ctx, n, l.plan.OutboxTopic(as)); err != nil {
				return fmt.Errorf("sink %s: prepare its outbox: %w", n.Name, err)
			}
			box.Unchecked = earlier.Unchecked || !known && slices.Contains(fresh.Unchecked, box.Shape.Target)
			if earlier.Shape.Target == box.Shape.Target {
				box.continueFrom(earlier)
			}
			if n.Table != nil && last.Fingerprints.Next.Targets[last.Names.TargetID(n)].Sweep { // as for a sink that was removed and is back
				box.Continues = true
			}
			last.mustCommit = true
		}
		if box.Unchecked && slices.Contains(fresh.Accepted, n) {
			box.Unchecked, last.mustCommit = false, true
		}
		now[as] = box
		delete(gone, as)
	}
	for as := range gone {
		l.logger.Info("no sink uses this outbox any longer; you can delete it", "topic", l.plan.OutboxTopic(as))
		last.mustCommit = true
	}
	last.Sinks.Outboxes = now
	return nil
}

// newOutbox creates an outbox's topic or adds partitions to it, and returns an empty outbox at the topic's end. A sink
// with fewer writers than partitions leaves the last partitions unused.
func (l *Log) newOutbox(ctx context.Context, n *dsl.Node, topic string) (Outbox, error) {
	box := Outbox{UID: UID(connectors.NewUID()), Shape: ShapeOf(n)}
	has, err := l.Partitions(ctx, topic)
	switch {
	case errors.Is(err, client.ErrUnknownTopic):
		err = l.client.EnsureTopics(ctx, TrimmedSpec(topic, int32(box.Shape.Writers)))
	case err == nil:
		if err = l.checkKeepsRows(ctx, topic); err == nil && has < box.Shape.Writers {
			err = l.client.GrowTopic(ctx, topic, int32(box.Shape.Writers))
		} else if err == nil {
			err = l.client.EnsureTopics(ctx, client.TopicSpec{Name: topic}) // the client may remember a deleted topic of this name
		}
	}
	if err != nil {
		return box, err
	}
	t, err := l.client.DescribeTopic(ctx, topic)
	if err != nil {
		return box, err
	}
	if t.ID != [16]byte{} {
		box.TopicID = hex.EncodeToString(t.ID[:])
	}
	all := logrange.Partitions(topic, box.Shape.Writers)
	ends, err := l.client.ListOffsets(ctx, client.HighWatermark, all...)
	for _, tp := range all {
		at := ends[tp]
		box.Partitions = append(box.Partitions, OutboxProgress{Start: at, Done: at, To: at, End: at, Kept: at, KeptMs: time.Now().UnixMilli()})
	}
	return box, err
}

// leastRetention is the shortest retention that a topic of waiting rows may have. Longer ones must do, since clusters can
// cap it. The pipeline stops if retention deletes a row that still waits.
const leastRetention = 24 * time.Hour

// checkKeepsRows fails if compaction or a short retention can delete the records of a topic that the pipeline trims.
func (l *Log) checkKeepsRows(ctx context.Context, topic string) error {
	configs, err := l.client.TopicConfigs(ctx, topic)
	if errors.Is(err, client.ErrNotAuthorized) {
		return nil
	} else if err != nil {
		return err
	}
	ms, err := strconv.ParseInt(configs["retention.ms"], 10, 64)
	if cmp.Or(configs["cleanup.policy"], "delete") != "delete" || err == nil && ms >= 0 && ms < leastRetention.Milliseconds() {
		return fmt.Errorf("topic %s could lose rows that wait: run `millrace config set topic/%[1]s cleanup.policy=delete retention.ms=-1 retention.bytes=-1`, or set a retention of at least a day", topic)
	}
	return nil
}
