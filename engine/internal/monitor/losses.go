package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
)

// The kinds of loss that the engine reports. Operators and connectors name their own.
const (
	LossLate   = "late"   // late rows that no sink reads
	LossFailed = "failed" // failed rows that a policy drops
	// LossDiscarded is the rows of an intake or an outbox that the user has given up.
	LossDiscarded = "discarded"
	// LossInTransit is the rows that were between the shards when a layout was ended by force.
	LossInTransit = "in_transit"
	// LossBackfill is the rows that fail in a backfill, and have no dead letter.
	LossBackfill = "replay"
	// LossIncomplete is the earlier rows that an operator's state or a table's sink lacks. It lasts until they are computed again.
	LossIncomplete = "incomplete"
	// LossLateKept is only a warning: most rows are late, though a sink reads them, or rows came after their keys could expire.
	LossLateKept = "late_kept"
	// LossClock is a warning too, but the status shows it while it lasts: the time of arrival is ahead of the clock.
	LossClock = "clock"
)

const (
	// toleratedShare of a node's rows can be late or fail before that is serious, as in docs/prometheus/alerts.yml.
	// The share is taken over one or two shareWindows.
	toleratedShare = 0.01
	shareWindow    = 5 * time.Minute
	// textOutranks is how long after a loss its text can outrank that of a later one.
	textOutranks = time.Hour
	// maxLossWarnings bounds the warnings about losses of one run.
	maxLossWarnings = 1000
)

// Loss is the rows or results that one node has lost for one reason: as late, at a limit, or in a backfill.
type Loss struct {
	Node     string   `json:"node"`
	NodeKind dsl.Kind `json:"node_kind"`
	Kind     string   `json:"kind"` // a fixed name, such as "late"
	// Rows counts a row once, however many branches lose it. It leaves out losses of an unknown size, so it can be 0.
	Rows int64 `json:"rows"`
	// Provisional is the part of Rows that was lost only because bounded input ended. The next run decides anew.
	Provisional int64 `json:"provisional,omitzero"`
	// Text says why and what to do, with secrets hidden.
	Text  string    `json:"text"`
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Serious is Last, except for late and failed rows: it is zero unless they were over 1 % of the recent rows then.
	Serious time.Time `json:"serious,omitzero"`
	// Oldest is the earliest event time of late rows, or zero if that is unknown.
	Oldest time.Time `json:"oldest,omitzero"`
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
	return fmt.Sprintf("%s %s lost %s: %s", l.NodeKind, l.Node, rows, l.Text)
}

// SumLosses returns a new list with one entry for each node and kind, in that order.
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
			sum = sum[:n-1]
		}
		sum = append(sum, l)
	}
	return sum
}

// Lost is rows that a node has just lost.
type Lost struct {
	Node *dsl.Node
	Kind string
	Rows int64
	Text string
	// Blamed is how many rows the text traces to one cause. Such a text outranks those with fewer, and is
	// logged even if the loss has been named before.
	Blamed int64
	// Paused is set if that cause is a pause of the input. Its text replaces any other, and is logged besides.
	Paused bool
	Oldest time.Time // see Loss
}

type lossKey struct {
	node *dsl.Node
	kind string
}

// lossBook holds the losses of a worker's run.
//
// A warning for each batch would flood the log, and a counter alone is not seen. So each loss is named once: at
// the end of a bounded run, with its total, and otherwise when it begins. The status topic keeps the totals.
//
//  1. A loss within an epoch counts when that commits, so a row that is read again counts once.
//  2. Failed rows are named only if serious, since their policy asks to drop them.
type lossBook struct {
	mu       sync.Mutex
	entries  map[lossKey]*lossEntry
	logged   map[lossWarning]bool
	revision int64
}

type lossEntry struct {
	Loss
	blamed int64
	paused bool
}

// lossWarning identifies a warning.
type lossWarning struct {
	lossKey
	blames bool
	paused bool
	text   string // of a loss outside epochs, each of which is an event of its own
}

// shardLosses is what one shard knows of its losses besides.
type shardLosses struct {
	mu      sync.Mutex
	open    []Lost            // of the open epoch
	counted map[lossKey]int64 // the operators' own counters, as of the last epoch

	// The shares are taken over the present window and the one before.
	windowBegan time.Time
	inBefore    map[*dsl.Node][2]int64 // a node's In when each began
	recent      map[lossKey][2]int64
	in          map[*dsl.Node]int64 // as of the last epoch
}

// Lose reports rows that are lost whatever becomes of the open epoch, or with rows 0 an unknown number. Each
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

// CommitLosses counts the losses of an epoch that has succeeded. provisional is set if it is part of an end-of-input flush.
func (p *Progress) CommitLosses(provisional bool) {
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

// drainEpochLosses returns and forgets what chains have reported and operators have counted since the last call.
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

// advanceWindow begins a new window if that is due, and reports whether rows have come since the last call.
// Without rows the verdicts stand.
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

// markSeriousLosses sets Serious for the late and failed rows of the recent windows.
func (p *Progress) markSeriousLosses() {
	s, b := &p.lost, &p.losses
	for key, rows := range s.recent {
		e, serious := b.entries[key], time.Time{}
		if e == nil { // a rewind has ended it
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

// addLoss adds to the totals. The caller holds the addLoss's lock.
func (w *worker) addLoss(l Lost, now time.Time) *lossEntry {
	b, key := &w.losses, lossKey{l.Node, l.Kind}
	e := b.entries[key]
	if e == nil {
		e = &lossEntry{Loss: Loss{Node: l.Node.Name, NodeKind: l.Node.Kind, Kind: l.Kind, First: now, Oldest: l.Oldest}}
		b.entries[key] = e
		w.Changed.Notify() // so that the status has it before the run can be killed
	}
	if l.Paused || l.Blamed >= e.blamed || now.Sub(e.Last) > textOutranks {
		e.Text, e.blamed = w.graph.Hide(l.Text), l.Blamed
		e.paused = l.Paused
	}
	e.Oldest = slices.MinFunc([]time.Time{l.Oldest, e.Oldest}, time.Time.Compare)
	e.Rows, e.Last = e.Rows+l.Rows, now
	if l.Kind != LossLate && l.Kind != LossFailed {
		e.Serious = now
	}
	b.revision++
	return e
}

// logNewLosses logs the losses that have not been named. The caller holds the book's lock.
func (w *worker) logNewLosses() {
	for _, n := range w.graph.Nodes {
		var kinds []string
		for key := range w.losses.entries {
			if key.node == n && key.kind != LossClock {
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

// Losses returns the run's losses, and a number that changes whenever they do.
func (w *worker) Losses() (all []Loss, revision int64) {
	b := &w.losses
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.entries {
		if e.Kind != LossLateKept && !Passed(e.Loss, time.Now()) {
			all = append(all, e.Loss)
		}
	}
	return SumLosses(all), b.revision
}

// NameLosses logs the losses that have waited for the end of the run.
func (w *worker) NameLosses() {
	w.losses.mu.Lock()
	defer w.losses.mu.Unlock()
	w.logNewLosses()
}
