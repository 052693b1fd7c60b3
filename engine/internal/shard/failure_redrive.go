package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/deadletter"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/log/client"
)

// errRedriveAsked ends an execution, so that the next finds the dead letters that wait.
var errRedriveAsked = errors.New("dead letters wait to be reprocessed")

// redriver is what an execution knows of the dead letters to redrive. It reads them once, before it is built, and
// each epoch commits the outcomes of those that have entered.
type redriver struct {
	commit.NopParticipant
	*Options
	txn  *commit.Transaction
	last *committed.Epoch

	latest  func() int64 // Orders.Redrives, or nil
	asked   int64        // latest before it has read them
	index   *dataflow.RedriveIndex
	rows    map[*dsl.Node][]*redrive.Entry // by sink; see redriveRows
	left    int                            // entries of this shard without an outcome
	results map[redrive.Result]int
}

// requested reports whether a command has asked for a redrive that the execution does not know.
func (r *redriver) requested() bool {
	return r.latest != nil && r.latest() != r.asked
}

// addEntries gives the shard's splits the records that wait to enter them. listed has those of all shards.
// It reports whether a split needs a cut for that, since it may read nothing more in this layout.
func (r *redriver) addEntries(ctx context.Context, listed Splits, own map[*dsl.Node][]dataflow.Split) (needsCut bool, err error) {
	requests, err := r.waitingRequests(ctx)
	if err != nil || len(requests) == 0 {
		return false, err
	}
	entries := r.last.Router().Entries(requests)
	for _, e := range entries {
		if e.Sink != nil {
			if r.Index == 0 { // which has the outboxes
				r.rows[e.Sink] = append(r.rows[e.Sink], e)
				r.left++
			}
			continue
		}
		source, id := r.splitFor(e, listed)
		if i := slices.IndexFunc(own[source], func(at dataflow.Split) bool { return at.ID == id }); i >= 0 {
			own[source][i].Entries = append(own[source][i].Entries, e)
			r.left++
			needsCut = needsCut || r.last.Lockstep != nil && source.Source.Bounded
		}
	}
	for source, splits := range own {
		for _, at := range splits {
			if key := r.Plan.TableKey(source); key != nil {
				if err := dataflow.RefuseSuperseded(ctx, source, key, at); err != nil {
					return false, fmt.Errorf("source %s, split %s: look for changes that follow dead letters: %w", source.Name, at.ID, err)
				}
			}
		}
	}
	r.index, r.results = dataflow.NewRedriveIndex(entries), map[redrive.Result]int{}
	return needsCut, nil
}

// splitFor returns the split whose task takes an entry: its own, unless that is gone.
func (r *redriver) splitFor(e *redrive.Entry, listed Splits) (source *dsl.Node, split string) {
	if source = e.Source; source == nil {
		source = r.Plan.Sources[0].Head // only to commit the refusal
	}
	splits := listed[source]
	if len(splits) == 0 || slices.ContainsFunc(splits, func(at connectors.Split) bool { return at.ID == e.Record.Split }) {
		return source, e.Record.Split
	}
	return source, splits[0].ID
}

// waitingRequests reads the redrive topic, if there is one and the worker may use it.
func (r *redriver) waitingRequests(ctx context.Context) ([]*redrive.Request, error) {
	r.asked = 0
	r.index = nil
	r.left = 0
	r.rows = map[*dsl.Node][]*redrive.Entry{}
	if r.latest != nil {
		r.asked = r.latest()
	}
	asked, topic := r.asked > 0, r.Plan.RedriveTopic()
	if !asked && !r.Plan.HasDeadLetters() {
		return nil, nil
	}
	have, err := r.Client.TopicRights(ctx, topic)
	if err != nil || have[topic].Missing || have[topic].Allowed == 0 && !asked {
		return nil, err
	}
	needs := access.Needs{Pipeline: r.Plan.Graph.Name, Principal: r.Principal, Topics: []plan.Topic{{Name: topic, Reads: true, Writes: true}}}
	if missing := needs.CheckTopics(have); missing != nil {
		r.Logger.Warn("no dead letter is reprocessed, because " + oneLine.Replace(missing.Error()))
		return nil, nil
	}
	book := deadletter.NewBook(r.Client, topic)
	err = book.Read(ctx, client.HighWatermark)
	return book.Waiting(), err
}

// Record writes the outcomes of the records that have entered in an epoch.
func (r *redriver) Record(_ context.Context, epoch *commit.Epoch) error {
	for _, e := range epoch.Acks.Entered {
		if err := deadletter.WriteOutcome(r.txn.Log, r.Plan.RedriveTopic(), e, epoch.Outcome.Epoch); err != nil {
			return fmt.Errorf("record a reprocessed dead letter: %w", err)
		}
	}
	return nil
}

// Committed counts the records of an epoch that has committed.
func (r *redriver) Committed(_ context.Context, epoch *commit.Epoch) error {
	entered := epoch.Acks.Entered
	for _, e := range entered {
		result, _ := e.Result()
		r.results[result]++
	}
	if r.left -= len(entered); r.left > 0 || len(entered) == 0 {
		return nil
	}
	r.Logger.Info("dead letters have been reprocessed", "replayed", r.results[redrive.Replayed], "late", r.results[redrive.Late],
		"failed_again", r.results[redrive.Failed], "not_replayable", r.results[redrive.Refused])
	if !r.last.Layout.Distributed() { // or their rows are still on the way
		r.index.Clear()
	}
	return nil
}

// loadStamp prepares what the shard adds to dead letters.
func (s *Shard) loadStamp(ctx context.Context) (err error) {
	if s.Plan.HasDeadLetters() {
		s.stamp, err = deadletter.NewStamp(ctx, s.Client, s.Plan, s.Version)
	}
	return err
}

// newSinkWriter returns a sink's writer to the open epoch.
func (s *Shard) newSinkWriter(ctx context.Context, sink *dsl.Node) dataflow.Writer {
	w := s.txn.NewWriter(ctx)
	if !plan.WritesDeadLetters(sink) {
		return w
	}
	stamp := s.stamp
	return deadLetterWriter{w, w.(*commit.TaskWriter), func() client.Header { return stamp.Header(s.Last.Number.Load() + 1) }}
}

// deadLetterWriter adds a stamp to each record.
type deadLetterWriter struct {
	dataflow.Writer
	task  *commit.TaskWriter // not embedded, or its AppendAll would bypass the stamp
	stamp func() client.Header
}

// Append implements connectors.LogWriter.
func (w deadLetterWriter) Append(topic string, partition int32, timestampMs int64, key, value []byte) error {
	return w.AppendWithHeaders(topic, partition, timestampMs, key, value, nil)
}

// AppendWithHeaders implements connectors.HeaderWriter.
func (w deadLetterWriter) AppendWithHeaders(topic string, partition int32, timestampMs int64, key, value []byte, headers []client.Header) error {
	return w.task.AppendWithHeaders(topic, partition, timestampMs, key, value, append(slices.Clip(headers), w.stamp()))
}

var _ connectors.HeaderWriter = deadLetterWriter{}
