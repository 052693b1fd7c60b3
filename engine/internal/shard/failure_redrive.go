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
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
)

// A redrive (`millrace pipeline replay-errors`) reprocesses dead letters in the running pipeline. The command writes
// requests to the redrive topic, and an execution feeds their records to its splits as entries.

// errRedriveAsked ends an execution, so that the next execution reads the waiting requests.
var errRedriveAsked = errors.New("dead letters wait to be reprocessed")

// redriver holds the dead letters that an execution must reprocess. The requests are read once, before the execution is
// built. Each epoch commits the outcomes of the entries that it has processed.
type redriver struct {
	commit.NopParticipant
	*Options
	txn  *commit.Transaction
	last *committed.Epoch

	latest  func() int64 // Orders.Redrives, or nil
	asked   int64        // the result of latest just before the requests were read
	index   *dataflow.RedriveIndex
	rows    map[*dsl.Node][]*redrive.Entry // by sink; see redriveRows
	left    int                            // entries of this shard without an outcome
	results map[redrive.Result]int
}

// requested reports whether a command has asked for a redrive that the execution does not know.
func (r *redriver) requested() bool {
	return r.latest != nil && r.latest() != r.asked
}

// addEntries adds each waiting dead letter to the split in own that reprocesses it. listed has the splits of all
// shards. addEntries reports whether a cut is needed, because a bounded split may read nothing more in the current
// layout.
func (r *redriver) addEntries(ctx context.Context, listed Splits, own map[*dsl.Node][]dataflow.Split) (needsCut bool, err error) {
	requests, err := r.waitingRequests(ctx)
	if err != nil || len(requests) == 0 {
		return false, err
	}
	entries := r.last.Rewinds.Router().Entries(requests)
	for _, e := range entries {
		if e.Sink != nil {
			if r.Index == 0 { // only shard 0 has outboxes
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

// splitFor returns the split whose task reprocesses an entry: the split that the record came from, or the source's
// first split if that is gone.
func (r *redriver) splitFor(e *redrive.Entry, listed Splits) (source *dsl.Node, split string) {
	if source = e.Source; source == nil {
		source = r.Plan.Sources[0].Head // the entry has no source; any task can commit that outcome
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

// Record writes the outcomes of the dead letters that the epoch has reprocessed.
func (r *redriver) Record(_ context.Context, epoch *commit.Epoch) error {
	for _, e := range epoch.Acks.Entered {
		if err := deadletter.WriteOutcome(r.txn.Log, r.Plan.RedriveTopic(), e, epoch.Outcome.Epoch); err != nil {
			return fmt.Errorf("record a reprocessed dead letter: %w", err)
		}
	}
	return nil
}

// Committed counts the outcomes of a committed epoch, and logs the totals once no entry is left.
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
	if !r.last.Layout.Distributed() { // in a distributed layout, the rows may still be between shards
		r.index.Clear()
	}
	return nil
}

// loadStamp prepares the stamp: a header that the shard adds to each dead letter.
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
	var header client.Header
	stamp, epoch := s.stamp, uint64(0) // that of header
	return deadLetterWriter{w, w.(*commit.TaskWriter), func() client.Header {
		if open := s.Last.Number.Load() + 1; open != epoch {
			header, epoch = stamp.Header(open), open
		}
		return header
	}}
}

// deadLetterWriter adds the stamp header to each record of a sink of dead letters.
type deadLetterWriter struct {
	dataflow.Writer
	task  *commit.TaskWriter // not embedded, or its AppendAll would bypass the stamp
	stamp func() client.Header
}

// Append implements connectors.LogWriter.
func (w deadLetterWriter) Append(topic string, partition int32, timestampMs int64, key, value []byte) error {
	return w.AppendWithHeaders(topic, partition, timestampMs, key, value, nil)
}

// AppendWithHeaders implements connector.HeaderWriter.
func (w deadLetterWriter) AppendWithHeaders(topic string, partition int32, timestampMs int64, key, value []byte, headers []client.Header) error {
	return w.task.AppendWithHeaders(topic, partition, timestampMs, key, value, append(slices.Clip(headers), w.stamp()))
}

var _ connector.HeaderWriter = deadLetterWriter{}
