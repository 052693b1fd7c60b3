package errorreplay

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/millrace/millrace/engine/internal/deadletter"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Outcomes counts records by what has become of them.
type Outcomes struct {
	Replayed      int `json:"replayed"`
	Late          int `json:"late"`
	FailedAgain   int `json:"failed_again"`
	NotReplayable int `json:"not_replayable"`
	Waiting       int `json:"waiting"` // records that no worker has finished yet
	// Reasons counts the records that were not redriven, or not exactly once.
	Reasons []Count `json:"reasons"`
}

// reasonPrefixes begin the Reasons of each result.
var reasonPrefixes = map[redrive.Result]string{redrive.Replayed: "replayed, but ", redrive.Late: "late: ", redrive.Failed: "failed again at ", redrive.Refused: "not replayable: "}

// sum counts each attempt at a record once. An outcome without a result counts as Waiting.
func sum(all []redrive.Outcome) (s Outcomes) {
	type attempt struct {
		record string
		epoch  uint64
		result redrive.Result
	}
	var reasons tally
	seen := map[attempt]bool{}
	counters := map[redrive.Result]*int{"": &s.Waiting, redrive.Replayed: &s.Replayed, redrive.Late: &s.Late, redrive.Failed: &s.FailedAgain, redrive.Refused: &s.NotReplayable}
	for _, o := range all {
		if at := (attempt{o.RecordID, o.Epoch, o.Result}); !seen[at] && counters[o.Result] != nil {
			seen[at] = true
			*counters[o.Result]++
			if o.Why != "" {
				reasons.add("", "", reasonPrefixes[o.Result]+o.Why, 1)
			}
		}
	}
	s.Reasons = reasons.counts()
	return s
}

// earlier sums up the outcomes of earlier redrives, before this redrive adds requests. A failure counts only until its
// record is tried again.
func (r *Replay) earlier() Outcomes {
	var all []redrive.Outcome
	tried := map[string]uint64{} // the epoch of each record's last attempt
	for _, o := range r.book.Outcomes {
		tried[o.RecordID] = max(tried[o.RecordID], o.Epoch)
	}
	for _, q := range r.book.Waiting() {
		all, tried[q.RecordID] = append(all, redrive.Outcome{RecordID: q.RecordID}), math.MaxUint64
	}
	for _, key := range slices.Sorted(maps.Keys(r.book.Outcomes)) {
		if o := r.book.Outcomes[key]; o.Result != redrive.Failed || o.Epoch == tried[o.RecordID] {
			all = append(all, o)
		}
	}
	return sum(all)
}

// Outcomes returns what has become of the records so far, including the records that were waiting before Start. It does
// not wait for the workers.
func (r *Replay) Outcomes(ctx context.Context) (Outcomes, error) {
	if err := r.book.Read(ctx, client.LastStable); err != nil {
		return Outcomes{}, err
	}
	all := make([]redrive.Outcome, len(r.awaited))
	for i, q := range r.awaited {
		all[i] = r.book.Outcomes[q.Key]
		if all[i].Result == "" && r.book.BelowHorizon(q.Epoch) {
			all[i] = redrive.Outcome{Result: redrive.Refused, Why: deadletter.TooOld}
		}
		if r.tooLarge[q.Key] {
			all[i] = redrive.Outcome{Result: redrive.Refused, Why: "the record is too large for the topic " + r.options.Plan.RedriveTopic()}
		}
		all[i].RecordID = q.RecordID
	}
	if s := sum(all); s.Waiting > 0 || r.options.Plan.Graph.Options.Workers <= 1 {
		return s, nil
	}
	err := r.followExchange(ctx, all)
	return sum(all), err
}

// followExchange corrects the outcomes of a distributed pipeline. A row that goes to another shard is processed an epoch
// after its outcome was committed, so only a new letter shows that the row has failed there.
func (r *Replay) followExchange(ctx context.Context, all []redrive.Outcome) error {
	taken, err := r.options.Log.ProcessedBefore(ctx)
	if err != nil {
		return err
	}
	for _, t := range r.topics {
		err := t.Read(ctx, client.HighWatermark, func(l *deadletter.Letter) {
			if l.Source != "" && r.stamp.SamePipeline(l.Stamp) && len(r.newLetters) < 2*r.options.MaxRecords {
				r.newLetters[failure{l.Split, l.Offset, l.Stamp.Epoch}] = l.Node + ": " + l.Cause
			}
		})
		if err != nil && !errors.Is(err, client.ErrUnknownTopic) {
			return err
		}
	}
	for i, o := range all {
		switch why, failed := r.newLetters[failure{o.Split, o.Offset, o.Epoch + 1}]; {
		case o.Result == redrive.Failed || o.Result == redrive.Refused:
		case failed:
			all[i].Result, all[i].Why = redrive.Failed, why
		case o.Epoch >= taken:
			all[i] = redrive.Outcome{RecordID: o.RecordID}
		}
	}
	return nil
}
