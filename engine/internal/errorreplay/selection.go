package errorreplay

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/deadletter"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/text/shell"
)

// selection turns the letters of a topic into requests.
type selection struct {
	*Replay
	sinkRows
	chosen  map[string]*choice // by the request's key
	records map[string]bool    // the IDs of the records that already wait or have been chosen
	bytes   int                // the total size of those records
	refused tally
	// routerRefusals holds the letters that the router refuses. They are counted only at the end, when it is known
	// whether a newer letter redrives the same record.
	routerRefusals []refusal
	// retried holds, for each redrive that failed again, the nodes towards which the record was redriven.
	retried map[failure][]string
}

// choice is a request that the selection will make, with the letters that lead to it.
type choice struct {
	*redrive.Request
	source  *dsl.Node          // nil for a row that a sink's target has rejected
	letter  *deadletter.Letter // the first of the letters
	letters int
}

// refusal is why a letter cannot be redriven.
type refusal struct{ record, source, node, why string }

// failure identifies the attempt at a record in one epoch.
type failure struct {
	split  string
	offset int64
	epoch  uint64
}

func (r *Replay) newSelection() *selection {
	s := &selection{Replay: r, chosen: map[string]*choice{}, records: map[string]bool{}, retried: map[failure][]string{}}
	s.sinkRows = sinkRows{redrive.RowDecoders{}, map[string]int{}}
	for _, q := range r.awaited {
		s.records[q.RecordID], s.bytes = true, s.bytes+len(q.Record.Value)
	}
	for _, o := range r.book.Outcomes {
		at := failure{o.Split, o.Offset, o.Epoch}
		if o.Result == redrive.Failed {
			s.retried[at] = append(s.retried[at], o.Towards...)
		}
	}
	return s
}

// consider chooses a letter for the redrive, or counts the reason why it cannot be redriven.
func (s *selection) consider(l *deadletter.Letter) {
	if !s.owns(l) {
		return
	}
	s.oldestLetter = min(s.oldestLetter, l.Stamp.Epoch)
	if !s.options.Filter.selects(l) {
		return
	}
	if s.book.BelowHorizon(l.Stamp.Epoch) {
		s.refused.add(l.Source, l.Node, deadletter.TooOld, 1)
		return
	}
	if l.Source == "" && !l.Unreadable && s.considerRow(l) {
		return
	}
	if why := s.lacksRecord(l); why != "" {
		s.refused.add(l.Source, l.Node, why, 1)
		return
	}
	source := s.router.Source(l.Source, l.Split)
	q := s.request(l, source)
	if c := s.chosen[q.Key]; c != nil {
		c.letters++
		return
	}
	if s.book.Has(q.Key) {
		return
	}
	switch why := s.router.Refusal(source, q); {
	case why != "" && len(s.routerRefusals) < s.options.MaxRecords:
		s.routerRefusals = append(s.routerRefusals, refusal{q.RecordID, l.Source, l.Node, why})
	case why != "":
		s.refused.add(l.Source, l.Node, why, 1)
	case !s.records[q.RecordID] && (len(s.records) >= s.options.MaxRecords || s.bytes >= s.options.MaxBytes):
		s.Left++
	default:
		if s.router.Filters(source, q) && q.Towards[0] == l.Node && json.Valid([]byte(l.Row)) {
			q.Row = json.RawMessage(l.Row)
		}
		l.Row, s.chosen[q.Key] = "", &choice{q, source, l, 1}
		s.records[q.RecordID], s.bytes = true, s.bytes+len(l.Raw)+len(q.Row)
	}
}

func (f Filter) selects(l *deadletter.Letter) bool {
	return !l.Written.Before(f.Since) && (f.Source == "" || f.Source == l.Source) && (f.Node == "" || f.Node == l.Node)
}

// owns reports whether a letter is this pipeline's. A letter without a stamp counts as the pipeline's if the pipeline
// has the letter's source or, for a letter without a source, its node.
func (s *selection) owns(l *deadletter.Letter) bool {
	if l.Stamp.Pipeline != "" {
		return s.stamp.SamePipeline(l.Stamp)
	}
	source := s.router.Source(l.Source, l.Split)
	if l.Source != "" {
		return source != nil && slices.Contains([]string{source.Name, source.Was, s.router.StableName(source)}, l.Source)
	}
	return slices.ContainsFunc(s.options.Plan.Graph.Nodes, func(n *dsl.Node) bool { return n.Name == l.Node })
}

// lacksRecord returns why a letter leads to no record of a source, or "".
func (s *selection) lacksRecord(l *deadletter.Letter) string {
	switch {
	case l.Unreadable:
		return "the letter is not in the format that its sink has now"
	case l.Source != "":
		return ""
	}
	if slices.ContainsFunc(s.options.Plan.Stages, func(f *plan.Fragment) bool { return f.Head.Name == l.Node && plan.HasClockTimers(f.Head) }) {
		return "a timer has failed, or a result of another operator with state, and neither has a record; " +
			shell.Rewind(s.options.Plan.Graph.Name, "TIME") + " computes it again"
	}
	return "the row failed in or downstream of an operator with state, which has had its record and would get it twice; " +
		shell.Rewind(s.options.Plan.Graph.Name, "TIME") + " computes it again"
}

// request returns the request for a letter, with the record as far as the letter has it.
func (s *selection) request(l *deadletter.Letter, source *dsl.Node) *redrive.Request {
	q := &redrive.Request{
		RecordID: l.RecordID(), Source: l.Source, Epoch: l.Stamp.Epoch, Version: l.Stamp.Version,
		Record: connector.FailedRecord{Split: l.Split, Offset: l.Offset, TimestampMs: l.Written.UnixMilli(), Key: l.Key, Value: l.Raw, Bare: true, Cause: l.Cause},
	}
	q.Key = fmt.Sprintf("%s/%s/%s/%d/%08x", q.RecordID, l.Source, l.Node, q.Epoch, crc32.ChecksumIEEE([]byte(l.Row)))
	// If an earlier redrive failed on its way to a node, only that node lacks the record. The other branches downstream
	// of the failure have had it from the first pass.
	for _, node := range s.retried[failure{l.Split, l.Offset, q.Epoch}] {
		if source != nil && s.router.Precedes(source, l.Node, node) {
			q.Towards = append(q.Towards, node)
		}
	}
	if q.Towards == nil {
		q.Towards = []string{l.Node}
	}
	return q
}

// mayBeTruncated reports whether a letter may hold only the beginning of its record: the record was too large for the
// dead-letter topic, or longer than a source of text reads.
func mayBeTruncated(l *deadletter.Letter) bool {
	return len(l.Raw) == monitor.ErrorPartBytes || strings.Contains(l.Cause, "(max_line)")
}

// useLetter prepares a choice to use the copy of the record in its letter. It returns why that copy is not enough, or
// "".
func (s *selection) useLetter(c *choice) string {
	gone := ""
	if s.options.Plan.SourceTopics(c.source) != "" {
		gone = "the record is gone from its topic, and "
	}
	switch {
	case c.letter.Raw == nil:
		return gone + "the letter does not hold the record"
	case mayBeTruncated(c.letter):
		return gone + "the letter holds only the record's beginning"
	case gone == "":
		return ""
	case c.source.Forwards != nil:
		return gone + "the letter lacks its headers and timestamp, which the pipeline forwards"
	case c.source.RecordTimes && c.letter.Time == nil:
		return gone + "the letter lacks its timestamp"
	case c.source.RecordTimes:
		c.Record.TimestampMs = *c.letter.Time / 1000
	}
	if c.source.Record != nil {
		for _, part := range c.source.Record.Want {
			if plan.HasIntake(c.source) || part == "time" || strings.HasPrefix(part, "headers.") {
				return gone + "the letter lacks its " + part + ", which the source reads"
			}
		}
	}
	return ""
}

// refuse removes a choice, and counts its letters as not replayable.
func (s *selection) refuse(c *choice, why string) {
	delete(s.chosen, c.Key)
	s.refused.add(c.letter.Source, c.letter.Node, why, c.letters)
}

// refusals counts the letters that cannot be redriven. It omits a letter whose record has failed at the same node again,
// as after a rewind, and is redriven through the newer letter.
func (s *selection) refusals() []Count {
	entering := map[[2]string]bool{}
	for _, c := range s.chosen {
		entering[[2]string{c.RecordID, c.letter.Node}] = true
	}
	for _, l := range s.routerRefusals {
		if !entering[[2]string{l.record, l.node}] {
			s.refused.add(l.source, l.node, l.why, 1)
		}
	}
	return s.refused.counts()
}

// inOrder returns the choices by split and offset.
func (s *selection) inOrder() []*choice {
	return slices.SortedFunc(maps.Values(s.chosen), func(a, b *choice) int {
		return cmp.Or(strings.Compare(a.Record.Split, b.Record.Split), cmp.Compare(a.Record.Offset, b.Record.Offset), strings.Compare(a.Key, b.Key))
	})
}
