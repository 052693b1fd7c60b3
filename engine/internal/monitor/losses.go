package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
)

// The kinds of loss that the engine reports. Operators and connectors define further kinds.
const (
	LossLate   = "late"   // late rows whose late port is not read; Loss.Text says where they are
	LossFailed = "failed" // failed rows that a policy drops
	// LossDiscarded is the rows of an intake or an outbox that the user has given up.
	LossDiscarded = "discarded"
	// LossInTransit is the rows that were between the shards when a layout was ended by force.
	LossInTransit = "in_transit"
	// LossBackfill is the rows that fail in a backfill, and have no dead letter.
	LossBackfill = "replay"
	// LossIncomplete is the earlier rows that an operator's state or a table's sink lacks. The loss lasts until those
	// rows are computed again.
	LossIncomplete = "incomplete"
	// LossLateKept is only a warning: most rows are late, though a sink reads them, or rows came after their keys could expire.
	LossLateKept = "late_kept"
	// LossLateRead is the late rows whose late port is read. It is recorded only for queries of the results; see ShownLosses.
	LossLateRead = "late_read"
	// LossClock is a warning that a source's time of arrival is ahead of the machine's clock. Unlike LossLateKept, the
	// status shows it while it lasts.
	LossClock = "clock"
)

const (
	// toleratedShare is the share of a node's rows that can be late or fail before the loss counts as serious, as in
	// docs/prometheus/alerts.yml. The share is measured over the current shareWindow and the previous one.
	toleratedShare = 0.01
	shareWindow    = 5 * time.Minute
	// textOutranks is how long after a loss its text is kept in preference to a later text with a lower Lost.Blamed.
	textOutranks = time.Hour
	// maxLossWarnings bounds the warnings about losses that one run logs.
	maxLossWarnings = 1000
)

// Loss is the rows or results that one node has lost for one reason: as late, at a limit, or in a backfill.
type Loss struct {
	Node     string   `json:"node"`
	NodeKind dsl.Kind `json:"node_kind"`
	Kind     string   `json:"kind"` // a fixed name, such as "late"
	// Rows counts a row once, however many branches lose it. It leaves out losses of an unknown size, so it can be 0.
	Rows int64 `json:"rows"`
	// Provisional is the part of Rows that was lost only because bounded input ended. The next run evaluates those rows
	// again.
	Provisional int64 `json:"provisional,omitzero"`
	// Text explains why the rows were lost and what to do, with secrets hidden.
	Text  string    `json:"text"`
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Serious is when the loss was last serious. It equals Last, except for late and failed rows: for them it is zero
	// unless they were over 1 % of the node's recent rows.
	Serious time.Time `json:"serious,omitzero"`
	// Oldest is the earliest event time of late rows, or zero if that is unknown.
	Oldest time.Time `json:"oldest,omitzero"`
	// Sinks names the sinks whose results lack late rows, separated by spaces. Queries of those sinks say so.
	Sinks string `json:"sinks,omitempty"`
	// FirstEpoch is the first epoch that has lost such rows. It is 0 if that is unknown, or if rows were lost outside epochs.
	FirstEpoch uint64 `json:"first_epoch,omitzero"`
	// Reread is set if a rewind may have had some of the rows read again. Rows is then only an upper bound.
	Reread bool `json:"reread,omitzero"`
	// InTotals is set if the pipeline's Totals count rows of this loss. The status topic leaves those out of Rows.
	InTotals bool `json:"in_totals,omitzero"`
}

// String returns the node, the number of rows and the text.
func (l Loss) String() string {
	if l.Kind == LossIncomplete {
		return fmt.Sprintf("%s %s is incomplete: %s", l.NodeKind, l.Node, l.Text)
	}
	if l.Kind == LossLateKept || l.Kind == LossClock {
		return fmt.Sprintf("%s %s: %s", l.NodeKind, l.Node, l.Text)
	}
	rows := fmt.Sprintf("%d rows", l.Rows)
	switch l.Rows {
	case 0:
		rows = "an unknown number of rows"
	case 1:
		rows = "1 row"
	}
	if l.Reread && l.Rows > 0 {
		rows = "at most " + rows + " (a rewind may have read some of them again)"
	}
	if l.Kind == LossLate {
		return fmt.Sprintf("%s %s: the results lack %s: %s", l.NodeKind, l.Node, rows, l.Text)
	}
	return fmt.Sprintf("%s %s lost %s: %s", l.NodeKind, l.Node, rows, l.Text)
}

// SumLosses merges lists into a new list with one entry for each node and kind of loss, sorted by node and then by kind.
func SumLosses(lists ...[]Loss) (sum []Loss) {
	all := slices.Concat(lists...)
	compare := func(a, b Loss) int {
		return cmp.Or(cmp.Compare(a.NodeKind, b.NodeKind), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Kind, b.Kind))
	}
	slices.SortStableFunc(all, func(a, b Loss) int { return cmp.Or(compare(a, b), a.Last.Compare(b.Last)) })
	for _, l := range all {
		if n := len(sum); n > 0 && compare(sum[n-1], l) == 0 {
			was := sum[n-1]
			l.Rows, l.Provisional = l.Rows+was.Rows, l.Provisional+was.Provisional
			l.First = slices.MinFunc([]time.Time{l.First, was.First}, time.Time.Compare)
			l.Serious = slices.MaxFunc([]time.Time{l.Serious, was.Serious}, time.Time.Compare)
			l.Oldest = slices.MinFunc([]time.Time{l.Oldest, was.Oldest}, time.Time.Compare)
			l.Sinks = MergeNames(l.Sinks, was.Sinks)
			l.FirstEpoch, l.Reread = min(l.FirstEpoch, was.FirstEpoch), l.Reread || was.Reread
			l.InTotals = l.InTotals || was.InTotals
			sum = sum[:n-1]
		}
		sum = append(sum, l)
	}
	return sum
}

// ShownLosses removes the losses that a pipeline's status leaves out, in place.
func ShownLosses(losses []Loss) []Loss {
	return slices.DeleteFunc(losses, func(l Loss) bool { return l.Kind == LossLateRead })
}

// MergeNames returns the union of two values of Loss.Sinks.
func MergeNames(a, b string) string {
	names := strings.Fields(a + " " + b)
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " ")
}

// Lost describes rows that a node has just lost. The totals are kept in a Loss.
type Lost struct {
	Node *dsl.Node
	Kind string
	Rows int64
	Text string
	// Blamed is how many rows Text attributes to one specific cause. The text is kept in preference to texts with a
	// lower Blamed, and is logged even if the loss has already been logged without a cause.
	Blamed int64
	// Paused is set if the blamed cause is a pause of the input. Text then replaces any other text, and gets a warning
	// of its own.
	Paused bool
	Oldest time.Time // see Loss
	Sinks  string    // likewise

	epoch    uint64 // 0 outside epochs
	inTotals bool   // see OpenLosses
}

type lossKey struct {
	node *dsl.Node
	kind string
}

// lossBook holds the losses of a worker's run.
//
// A warning for each batch would flood the log, and a counter alone is not seen. So each loss is logged once: at the end
// of a bounded run, with its total, and otherwise when it begins. The status topic and the Totals keep the sums.
//
//  1. A loss within an epoch counts when the epoch commits, so a row that is read again counts once.
//  2. Failed rows are logged only if serious, since their policy asks to drop them.
type lossBook struct {
	mu       sync.Mutex
	entries  map[lossKey]*lossEntry
	logged   map[lossWarning]bool
	revision int64
}

type lossEntry struct {
	Loss
	blamed       int64
	paused       bool
	rowsInTotals int64
}

// lossWarning identifies a warning about a loss, so that the warning is logged only once.
type lossWarning struct {
	lossKey
	blames bool
	paused bool
	text   string // set only for a loss outside epochs, where each distinct text is logged
}

// shardLosses is one shard's working state for losses: the losses that have not committed yet, and the counts from which
// the share of late and failed rows is computed. The totals are in the worker's lossBook.
type shardLosses struct {
	mu      sync.Mutex
	open    []Lost            // the losses of the open epoch
	counted map[lossKey]int64 // the operators' own counters, as of the last epoch

	// The shares are measured over the current window and the previous one.
	windowBegan time.Time
	inBefore    map[*dsl.Node][2]int64 // Node.In at the start of the previous window, and of the current one
	recent      map[lossKey][2]int64
	in          map[*dsl.Node]int64 // Node.In as of the last epoch
}

// Lose reports rows that are lost whether or not the open epoch commits. If rows is 0, their number is unknown. Each
// distinct text is logged at once.
func (p *Progress) Lose(n *dsl.Node, kind string, rows int64, text string) {
	b := &p.losses
	b.mu.Lock()
	defer b.mu.Unlock()
	e := p.addLoss(Lost{Node: n, Kind: kind, Rows: rows, Text: text}, time.Now())
	event := e.Loss
	event.Rows = rows
	b.logged[lossWarning{lossKey: lossKey{n, kind}}] = true
	p.logLossOnce(lossWarning{lossKey: lossKey{n, kind}, text: text}, event)
}

// LoseInEpoch reports rows that are lost if the open epoch commits.
func (p *Progress) LoseInEpoch(l Lost) {
	p.lost.mu.Lock()
	defer p.lost.mu.Unlock()
	p.lost.open = append(p.lost.open, l)
}

// CommitLosses adds the losses of an epoch that has succeeded to the totals. provisional is set if the epoch is part of
// an end-of-input flush.
func (p *Progress) CommitLosses(epoch uint64, provisional bool) {
	s := &p.lost
	b := &p.losses
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	b.mu.Lock()
	defer b.mu.Unlock()
	lost := p.drainEpochLosses()
	read := p.advanceWindow(now)
	for _, l := range lost {
		l.epoch = epoch
		e, key := p.addLoss(l, now), lossKey{l.Node, l.Kind}
		if provisional {
			e.Provisional += l.Rows
		}
		if l.Kind == LossLate || l.Kind == LossFailed {
			s.recent[key] = [2]int64{s.recent[key][0], s.recent[key][1] + l.Rows}
		}
	}
	if read || len(lost) > 0 {
		p.markSeriousLosses()
	}
	if len(lost) > 0 && !p.graph.Bounded() && p.backfillOf == nil {
		p.logNewLosses()
	}
}

// discardLosses forgets the losses of the open epoch.
func (p *Progress) discardLosses() {
	p.lost.mu.Lock()
	defer p.lost.mu.Unlock()
	p.drainEpochLosses()
}

// drainEpochLosses returns and forgets the losses that chains have reported and operators have counted since the last
// call.
func (p *Progress) drainEpochLosses() []Lost {
	s := &p.lost
	lost := s.open
	s.open = nil
	for n, st := range p.stats {
		for kind, text := range st.own.Losses() {
			key, total := lossKey{n, kind}, st.own.Values()[kind]
			if rows := total - s.counted[key]; rows > 0 {
				lost = append(lost, Lost{Node: n, Kind: kind, Rows: rows, Text: text})
			}
			s.counted[key] = total
		}
	}
	return lost
}

// advanceWindow begins a new shareWindow if one is due, and reports whether any node has received rows since the last
// call. Without rows the window does not advance, so a serious loss stays serious.
func (p *Progress) advanceWindow(now time.Time) (read bool) {
	s := &p.lost
	for n, st := range p.stats {
		read = read || st.In.Load() > s.in[n]
	}
	if read && now.Sub(s.windowBegan) >= shareWindow {
		s.windowBegan = now
		for n := range p.stats {
			s.inBefore[n] = [2]int64{s.inBefore[n][1], s.in[n]}
		}
		for key, rows := range s.recent {
			s.recent[key] = [2]int64{rows[1], 0}
			if rows[1] == 0 {
				delete(s.recent, key)
			}
		}
	}
	for n, st := range p.stats {
		s.in[n] = st.In.Load()
	}
	return read
}

// markSeriousLosses sets Loss.Serious for late and failed rows that exceed toleratedShare in the last two windows, and
// clears it otherwise.
func (p *Progress) markSeriousLosses() {
	s, b := &p.lost, &p.losses
	for key, rows := range s.recent {
		e, serious := b.entries[key], time.Time{}
		if e == nil { // a rewind has ended the loss
			delete(s.recent, key)
			continue
		}
		if float64(rows[0]+rows[1]) > toleratedShare*float64(s.in[key.node]-s.inBefore[key.node][0]) {
			serious = e.Last
		}
		if !serious.Equal(e.Serious) {
			e.Serious = serious
			b.revision++
		}
	}
}

// addLoss adds l to the worker's totals, and returns the updated entry. The caller holds w.losses.mu.
func (w *worker) addLoss(l Lost, now time.Time) *lossEntry {
	b, key := &w.losses, lossKey{l.Node, l.Kind}
	e := b.entries[key]
	if e == nil {
		e = &lossEntry{Loss: Loss{Node: l.Node.Name, NodeKind: l.Node.Kind, Kind: l.Kind, First: now, Oldest: l.Oldest, FirstEpoch: l.epoch}}
		b.entries[key] = e
		w.Changed.Notify() // so that the status topic has the loss before the run can be killed
	}
	if l.Paused || l.Blamed >= e.blamed || now.Sub(e.Last) > textOutranks {
		e.Text, e.blamed = w.graph.Hide(l.Text), l.Blamed
		e.paused = l.Paused
	}
	e.Oldest = slices.MinFunc([]time.Time{l.Oldest, e.Oldest}, time.Time.Compare)
	e.Sinks, e.FirstEpoch = MergeNames(e.Sinks, l.Sinks), min(e.FirstEpoch, l.epoch)
	e.Rows, e.Last = e.Rows+l.Rows, now
	if l.inTotals {
		e.InTotals, e.rowsInTotals = true, e.rowsInTotals+l.Rows
	}
	if l.Kind != LossLate && l.Kind != LossFailed {
		e.Serious = now
	}
	b.revision++
	return e
}

// logNewLosses logs the losses that have not been logged yet. The caller holds w.losses.mu.
func (w *worker) logNewLosses() {
	for _, n := range w.graph.Nodes {
		var kinds []string
		for key := range w.losses.entries {
			if key.node == n && key.kind != LossClock && key.kind != LossLateRead {
				kinds = append(kinds, key.kind)
			}
		}
		slices.Sort(kinds)
		for _, kind := range kinds {
			if e := w.losses.entries[lossKey{n, kind}]; kind != LossFailed || !e.Serious.IsZero() {
				w.logLossOnce(lossWarning{lossKey: lossKey{n, kind}, blames: e.blamed > 0, paused: e.paused}, e.Loss)
			}
		}
	}
}

func (w *worker) logLossOnce(name lossWarning, l Loss) {
	b := &w.losses
	if b.logged[name] || len(b.logged) >= maxLossWarnings {
		return
	}
	b.logged[name] = true
	w.logger.Warn(l.String())
}

// LossesToReport returns the run's losses without the rows that the Totals count, and a revision number that changes
// whenever the losses change.
func (w *worker) LossesToReport() (all []Loss, revision int64) { return w.listLosses(false) }

func (w *worker) listLosses(allRows bool) (all []Loss, revision int64) {
	b := &w.losses
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.entries {
		l := e.Loss
		if !allRows {
			l.Rows -= e.rowsInTotals
		}
		if l.Kind != LossLateKept && !ClockLossExpired(l, time.Now()) {
			all = append(all, l)
		}
	}
	return SumLosses(all), b.revision
}

// LogRemainingLosses logs the losses that have not been logged yet. A bounded run logs the losses of its epochs only here, at
// its end.
func (w *worker) LogRemainingLosses() {
	w.losses.mu.Lock()
	defer w.losses.mu.Unlock()
	w.logNewLosses()
}
