// Package statuslog keeps a pipeline's status topic: what its workers report, its losses and last error, and whether it
// is paused. The records are JSON, written outside transactions. No result of the pipeline depends on them.
//
// A Topic reads and writes the records, and a Board holds the last value of each key. Each run of a worker has a
// Reporter, which writes the run's reports and follows the orders to pause.
package statuslog

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
)

// The keys of the topic. docs/reference/status.md describes their values.
const (
	PauseKey   = "pause"
	HoldKey    = "hold"
	FailureKey = "error"
	reportKey  = "worker/" // followed by a random ID of the run
)

// maxReports bounds the reports that a reader keeps. It is twice the most shards of a pipeline.
const maxReports = 2048

// Report is the status that one run of a worker writes about itself.
//
// Each run has a key of its own, so neither a refused deploy nor a process that wakes from a freeze can overwrite the
// report of another run with the same name. Began and Led put runs in order without a clock: each is a sequence number
// that is greater than all that the topic had when it was chosen.
type Report struct {
	Worker  string `json:"worker"`
	Version string `json:"version"`
	Build   string `json:"build,omitempty"`
	Host    string `json:"host,omitempty"`
	Console string `json:"console,omitempty"`
	File    string `json:"file,omitempty"`
	Dir     string `json:"dir,omitempty"`

	Topics []NamedTopic `json:"topics,omitempty"`

	Began int64 `json:"began"`        // the sequence number of the run's last joining of the group
	Led   int64 `json:"led,omitzero"` // the sequence number of the last time that the run got shard 0

	Status   monitor.Status  `json:"state"`
	Since    time.Time       `json:"since"`
	Obeys    int64           `json:"obeys,omitzero"` // the offset of the last pause or resumption that the run has seen
	Counters json.RawMessage `json:"counters,omitempty"`

	Suspended []monitor.SuspendedTable `json:"suspended,omitempty"` // see abridge

	Place `json:"-"`
}

// NamedTopic is a topic that a source reads by name, and not by a pattern.
type NamedTopic struct {
	Source string `json:"source"`
	Topic  string `json:"topic"`
}

// Failure is a pipeline's last error.
type Failure struct {
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"` // what to do, as long as the error applies
	Worker string `json:"worker,omitempty"`
	// Fatal is set if the error left the pipeline without workers. Refused is set if it kept a new version from starting
	// while other workers ran.
	Fatal   bool      `json:"fatal,omitzero"`
	Refused bool      `json:"refused,omitzero"`
	At      time.Time `json:"at"`

	Place `json:"-"`
}

// WithAdvice returns the text, and on a further line the advice.
func (f Failure) WithAdvice() string {
	if f.Advice == "" {
		return f.Text
	}
	return f.Text + "\n" + f.Advice
}

// firstTime returns when the failure with this text first happened: f.At if f has the same text, and otherwise now.
func (f Failure) firstTime(text string, now time.Time) time.Time {
	if f.Text != "" && f.Text == Shorten(text) {
		return f.At
	}
	return now
}

// Order is a pause or a hold, or the end of either. A pause stops the shards from reading. A hold also makes the workers
// leave the group, so that a command can change the pipeline's state. An end is a record rather than a tombstone, which
// a reader could miss.
type Order struct {
	On     bool      `json:"on"`
	By     string    `json:"by,omitempty"`
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at"`
	Holder string    `json:"holder,omitempty"` // random; distinguishes a hold from a later hold that has replaced it
	// Topics and Prefixes name the topics of the sinks, in the hold of a rewind that outdates their records.
	Topics   []string `json:"topics,omitempty"`
	Prefixes []string `json:"prefixes,omitempty"`

	Place `json:"-"`
}

// Outdates reports whether a hold belongs to a rewind that outdates records of a topic.
func (o Order) Outdates(topic string) bool {
	return slices.Contains(o.Topics, topic) || slices.ContainsFunc(o.Prefixes, func(prefix string) bool { return topicname.InFamily(topic, prefix) })
}

// Place is where a record lies in the topic.
type Place struct {
	Key     string
	Offset  int64
	Written time.Time // by the writer's clock
}

// Board is the content of a status topic: the last value of each key.
type Board struct {
	// Pause keeps the shards from reading. Hold also makes the workers leave the group.
	Pause, Hold Order
	Failure     Failure // Text is "" if there is none

	reports        map[string]Report         // by key
	losses         map[string][]monitor.Loss // by key
	standingLosses []monitor.Loss
	recount        recount
	outputs        outputsRecord
	redrive        int64 // see Topic.RedriveAsked
	next           int64 // the offset after the last record that was read
}

func newBoard() Board {
	return Board{reports: map[string]Report{}, losses: map[string][]monitor.Loss{}}
}

// apply updates the board with a record. It ignores a record that it does not understand, which a later release may have
// written.
func (b *Board) apply(at Place, value []byte) {
	switch {
	case at.Key == PauseKey:
		b.Pause = decode[Order](value)
		b.Pause.Place = at
	case at.Key == HoldKey:
		b.Hold = decode[Order](value)
		b.Hold.Place = at
	case at.Key == redriveKey:
		b.redrive = at.Offset + 1
	case at.Key == standingKey:
		b.standingLosses = decode[[]monitor.Loss](value)
	case at.Key == recountKey:
		b.recount = recount{decode[monitor.Recount](value), at.Offset + 1}
	case at.Key == outputs.Key:
		b.outputs = outputsRecord{string(value), at.Offset + 1}
	case at.Key == FailureKey:
		b.Failure = decode[Failure](value)
		b.Failure.Place = at
	case strings.HasPrefix(at.Key, lossesKey):
		b.applyLosses(at.Key, value)
	case strings.HasPrefix(at.Key, reportKey):
		delete(b.reports, at.Key)
		if r := decode[Report](value); r.Worker != "" && len(b.reports) < maxReports {
			r.Place = at
			b.reports[at.Key] = r
		}
	}
}

func decode[T any](value []byte) (v T) {
	if json.Unmarshal(value, &v) != nil {
		return *new(T)
	}
	return v
}

// Leader returns the report of the run that had shard 0 last. How and when that run ended counts as the pipeline's end,
// whenever the standbys ended. If no run has had the shard, Leader returns the report of the latest run that has ended.
func (b Board) Leader() (Report, bool) {
	return b.latest(func(r Report) bool { return r.Led > 0 || monitor.Final(r.Status) }, func(r Report) int64 { return r.Led })
}

// unresolvedFailure returns the error that has ended the last run, unless another run has had shard 0 since.
func (b Board) unresolvedFailure() Failure {
	leader, reported := b.Leader()
	if leader.Status == monitor.StatusFailed || b.Failure.Fatal && (!reported || b.Failure.Offset > leader.Offset) {
		return b.Failure
	}
	return Failure{}
}

// Of returns the report of the run that is in the group under a worker's name. A run has no report if its release
// predates the status topic, or if it lacks the ACLs.
func (b Board) Of(worker, version string) (Report, bool) {
	r, ok := b.latest(func(r Report) bool { return r.Worker == worker }, Report.sequence)
	// While the group rebalances, the members' versions are unknown.
	return r, ok && !monitor.Final(r.Status) && (version == "" || version == r.Version)
}

// BegunSince reports whether a worker has joined the group since the record at an offset was written.
func (b Board) BegunSince(offset int64) bool {
	_, ok := b.latest(func(r Report) bool { return r.Began > offset+1 }, Report.sequence)
	return ok
}

func (b Board) latest(match func(Report) bool, rank func(Report) int64) (last Report, found bool) {
	for _, r := range b.reports {
		if match(r) && (!found || cmp.Or(cmp.Compare(rank(r), rank(last)), cmp.Compare(r.Offset, last.Offset)) > 0) {
			last, found = r, true
		}
	}
	return last, found
}

func (r Report) sequence() int64 { return max(r.Began, r.Led) }

// nextSequence returns a value for Began or Led that is greater than all earlier values. Offsets alone would not do,
// since they begin again in a recreated topic.
func (b Board) nextSequence() int64 {
	last, _ := b.latest(func(Report) bool { return true }, Report.sequence)
	return max(b.next, last.sequence()) + 1
}

// outdated returns the keys of the reports that belong neither to the leader nor to a member of the group.
func (b Board) outdated(members []string) []string {
	rest := maps.Clone(b.reports)
	leader, _ := b.Leader()
	delete(rest, leader.Key)
	for _, name := range members {
		if r, ok := b.Of(name, ""); ok {
			delete(rest, r.Key)
		}
	}
	return slices.Sorted(maps.Keys(rest))
}
