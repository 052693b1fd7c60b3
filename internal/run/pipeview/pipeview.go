// Package pipeview is the JSON in which the console and the command line show a pipeline.
package pipeview

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// Pipeline is the JSON of a pipeline's state. What is unknown is absent.
type Pipeline struct {
	Name        string           `json:"name"`
	Description string           `json:"description,omitempty"`
	Local       bool             `json:"local"`
	Worker      string           `json:"worker,omitempty"` // of this process, if it is local
	Run         int64            `json:"run"`
	State       engine.Status    `json:"state"`
	Since       time.Time        `json:"since,omitzero"`
	Version     string           `json:"version,omitempty"`
	Error       string           `json:"error,omitempty"` // why it is failed or retrying
	LastError   *LastError       `json:"last_error,omitempty"`
	Pause       *Pause           `json:"pause,omitempty"`
	Warning     string           `json:"warning,omitempty"` // why figures are missing
	Restore     *Progress        `json:"restore,omitempty"` // in offsets of the changelog
	Started     time.Time        `json:"started,omitzero"`
	Ended       time.Time        `json:"ended,omitzero"`
	RowsIn      *int64           `json:"rows_in,omitempty"`
	RowsOut     *int64           `json:"rows_out,omitempty"`
	RateIn      *float64         `json:"rows_in_per_second,omitempty"`
	RateOut     *float64         `json:"rows_out_per_second,omitempty"`
	LagRows     *int64           `json:"lag_rows,omitempty"`
	LagSeconds  *float64         `json:"lag_seconds,omitempty"`
	Watermark   time.Time        `json:"watermark,omitzero"`
	Epoch       uint64           `json:"epoch"`
	LastCommit  time.Time        `json:"last_commit,omitzero"`
	Late        *int64           `json:"late,omitempty"`
	Errors      *int64           `json:"errors,omitempty"`
	CountedFrom time.Time        `json:"counted_from,omitzero"`
	Causes      []Cause          `json:"causes,omitempty"`
	Losses      []Loss           `json:"losses,omitempty"`
	Suspended   []SuspendedTable `json:"suspended_tables,omitempty"`
	Delays      []Delay          `json:"delays,omitempty"`
	EmptyTopics []EmptyTopic     `json:"empty_topics,omitempty"`
	Migrations  []Migration      `json:"migrations,omitempty"`
	History     []Point          `json:"history"`
	Nodes       []Node           `json:"nodes,omitempty"`
	Edges       []Edge           `json:"edges,omitempty"`
	Sharing

	Totals engine.Totals `json:"-"` // see SetTotals
}

// LastError is the JSON of an engine.LastError.
type LastError struct {
	Text    string    `json:"text"`
	Worker  string    `json:"worker,omitempty"`
	At      time.Time `json:"at,omitzero"`
	Refused bool      `json:"refused,omitempty"`
}

// Cause is the JSON of an engine.Cause.
type Cause struct {
	Node    string    `json:"node"`
	Pattern string    `json:"pattern"`
	Rows    int64     `json:"rows"`
	Last    time.Time `json:"last"`
}

// Loss is the JSON of an engine.Loss.
type Loss struct {
	Node    string    `json:"node"`
	Kind    string    `json:"kind"`
	Rows    int64     `json:"rows,omitempty"`
	Text    string    `json:"text"` // with the node and the number
	First   time.Time `json:"first"`
	Last    time.Time `json:"last"`
	Serious time.Time `json:"serious,omitzero"`
}

// SuspendedTable is the JSON of an engine.SuspendedTable.
type SuspendedTable struct {
	Node   string `json:"node"`
	Table  string `json:"table"`
	Reason string `json:"reason"`
	Fix    string `json:"fix,omitempty"`
	Text   string `json:"text"` // with the node, the reason and the remedy
}

// Delay is the JSON of an engine.Delay.
type Delay struct {
	Source    string  `json:"source"`
	Partition string  `json:"partition,omitempty"`
	Operator  string  `json:"operator"`
	Cause     string  `json:"cause"`
	Writer    string  `json:"writer,omitempty"`
	Seconds   float64 `json:"seconds"`
	Fix       string  `json:"fix"`
	Text      string  `json:"text"` // with all of those
	Stalled   bool    `json:"stalled,omitempty"`
}

// Pause is the JSON of an engine.PauseInfo.
type Pause struct {
	By     string    `json:"by,omitempty"`
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at,omitzero"`
	Held   bool      `json:"held,omitempty"` // by a command, which may have died
}

// Progress is how far a restore or a snapshot has come.
type Progress struct {
	Done  int64 `json:"done"`
	Total int64 `json:"total"`
}

// Point is the rates of one second.
type Point struct {
	Time    time.Time `json:"time"`
	In      float64   `json:"in"`
	Out     float64   `json:"out"`
	LagRows *int64    `json:"lag_rows,omitempty"`
}

// Node is the JSON of a node's counters.
type Node struct {
	ID        string    `json:"id"`
	RowsIn    int64     `json:"rows_in"`
	RowsOut   int64     `json:"rows_out"`
	RateIn    float64   `json:"rows_in_per_second"`
	RateOut   float64   `json:"rows_out_per_second"`
	Late      int64     `json:"late"`
	Errors    int64     `json:"errors"`
	TooOld    int64     `json:"too_old,omitempty"`
	NoTopic   bool      `json:"no_topic,omitempty"`
	Busy      float64   `json:"busy"`
	Waiting   float64   `json:"waiting"`
	Watermark time.Time `json:"watermark,omitzero"`
	LastError string    `json:"last_error,omitempty"`
	Outage    string    `json:"outage,omitempty"`
	Backlog   *int64    `json:"backlog_bytes,omitempty"`
	Snapshot  *Progress `json:"snapshot,omitempty"` // in rows
	*State              // of a keyed operator
}

// State is the JSON of an operator's state.
type State struct {
	Bytes          int64   `json:"state_bytes"`
	Keys           int64   `json:"state_keys"`
	DiskBytes      int64   `json:"state_disk_bytes"`
	KeysOnDisk     int64   `json:"state_keys_on_disk"`
	Misses         int64   `json:"state_misses"`
	MissRate       float64 `json:"state_misses_per_second"`
	Evictions      int64   `json:"state_evictions"`
	StalledSeconds float64 `json:"state_stalled_seconds"`
}

// Edge is the JSON of an edge's counters.
type Edge struct {
	ID   string  `json:"id"`
	Rows int64   `json:"rows"`
	Rate float64 `json:"rows_per_second"`
}

// Of returns a pipeline as the log knows it, without rates.
func Of(name string, o engine.Overview) Pipeline {
	p := Pipeline{
		Name: name, State: o.Status, Epoch: o.Epoch, LastCommit: Time(o.LastCommit), Watermark: Time(o.Watermark),
		History: []Point{}, Sharing: SharingOf(o), Since: Time(o.Since), Version: o.Version, Warning: o.Warning, Losses: LossesOf(o.Losses),
		Suspended: SuspendedOf(o.Suspended), EmptyTopics: emptyTopicsOf(o.EmptyTopics),
	}
	if e := o.LastError; e.Text != "" {
		p.LastError = &LastError{e.Text, e.Worker, Time(e.At), e.Refused}
		if o.Status == engine.StatusFailed || o.Status == engine.StatusRetrying && !e.Refused {
			p.Error = e.Text
		}
	}
	if o.Pause != nil {
		p.Pause = &Pause{o.Pause.By, o.Pause.Reason, Time(o.Pause.At), o.Held}
	}
	p.SetLag(o.Lag)
	p.SetTotals(o.Totals)
	if s := o.Stats; s != nil {
		if o.Status == engine.StatusRunning { // a lost worker has left its last report
			p.Delays = DelaysOf(s.Delays)
		}
		if o.Status == engine.StatusRunning || o.Status == engine.StatusPaused && len(o.Workers) > 0 {
			p.Migrations = MigrationsOf(s.Nodes)
		}
		for _, n := range s.Nodes {
			p.Nodes = append(p.Nodes, NodeOf(n, o.Totals, n.StateBytes > 0 || n.StateKeys > 0))
		}
	}
	return p
}

// SetTotals sets the pipeline's counts of rows and its causes, unless t is nil.
func (p *Pipeline) SetTotals(t engine.Totals) {
	if t == nil {
		return
	}
	c := t.Pipeline()
	p.RowsIn, p.RowsOut = &c.In, &c.Out
	p.Late, p.Errors = &c.Late, &c.Failed
	p.Totals, p.Causes = t, nil
	if c.FirstMs != 0 {
		p.CountedFrom = Time(time.UnixMilli(c.FirstMs))
	}
	for _, cause := range t.Causes() {
		p.Causes = append(p.Causes, Cause{cause.Node, cause.Pattern, cause.Rows, Time(cause.Last)})
	}
}

// SetLag sets the pipeline's lag, as far as it is known.
func (p *Pipeline) SetLag(l engine.Lag) { p.LagRows, p.LagSeconds = lagOf(l) }

// LossesOf returns the JSON of losses.
func LossesOf(losses []engine.Loss) (all []Loss) {
	for _, l := range losses {
		all = append(all, Loss{NodeID(l.NodeKind, l.Node), l.Kind, l.Rows, l.String(), Time(l.First), Time(l.Last), Time(l.Serious)})
	}
	return all
}

// SuspendedOf returns the JSON of suspended tables.
func SuspendedOf(tables []engine.SuspendedTable) (all []SuspendedTable) {
	for _, t := range tables {
		text := fmt.Sprintf("%s %s: table %s is suspended: %s; %s", t.NodeKind, t.Node, t.Table, t.Reason, t.Fix)
		all = append(all, SuspendedTable{NodeID(t.NodeKind, t.Node), t.Table, t.Reason, t.Fix, strings.TrimSuffix(text, "; ")})
	}
	return all
}

// DelaysOf returns the JSON of delays.
func DelaysOf(delays []engine.Delay) (all []Delay) {
	for _, d := range delays {
		waited := d.For.Round(time.Second)
		text := fmt.Sprintf("results of %s have waited %v for %s; %s", d.Operator, waited, d.Reason, d.Fix)
		if d.Cause == "quota" {
			text = fmt.Sprintf("%s has throttled the pipeline's writes for %v; %s", d.Reason, waited, d.Fix)
		} else if d.Operator == "" {
			text = fmt.Sprintf("input has waited %v for %s; %s", waited, d.Reason, d.Fix)
		}
		all = append(all, Delay{d.Source, d.Partition, d.Operator, d.Cause, d.Writer, waited.Seconds(), d.Fix, text, d.Stalled})
	}
	return all
}

// NodeOf returns a node's totals and state, without rates and errors.
func NodeOf(s engine.NodeStats, t engine.Totals, keyed bool) Node {
	c := t.Node(s.Kind, s.Name)
	n := Node{ID: NodeID(s.Kind, s.Name), RowsIn: c.In, RowsOut: c.Out, Late: c.Late, Errors: c.Failed, TooOld: s.TooOld, NoTopic: s.NoTopic, Watermark: Time(s.Watermark), Outage: s.Remote.Outage}
	if s.Remote.Reported && s.Remote.BacklogBytes >= 0 {
		n.Backlog = &s.Remote.BacklogBytes
	}
	if s.Remote.SnapshotTotal > 0 {
		n.Snapshot = &Progress{s.Remote.SnapshotRows, s.Remote.SnapshotTotal}
	}
	if keyed {
		n.State = &State{
			Bytes: s.StateBytes, Keys: s.StateKeys, DiskBytes: s.StateDiskBytes, KeysOnDisk: s.StateKeysOnDisk,
			Misses: s.StateMisses, Evictions: s.StateEvictions, StalledSeconds: s.StateStalled.Seconds(),
		}
	}
	return n
}

// NodeID returns the ID of a node. A sink can have an operator's name.
func NodeID(kind dsl.Kind, name string) string {
	if kind == dsl.Sink {
		return "sink." + name
	}
	return name
}

// lagOf returns a lag's rows and seconds. Each is nil if it is unknown.
func lagOf(l engine.Lag) (rows *int64, seconds *float64) {
	if l.Known {
		rows = &l.Rows
		if l.Rows == 0 || l.Time > 0 {
			seconds = new(l.Time.Round(time.Millisecond).Seconds())
		}
	}
	return rows, seconds
}

// Time returns t in UTC to the millisecond, or zero if RFC 3339 cannot write its year.
func Time(t time.Time) time.Time {
	if t = t.UTC(); t.Year() < 1 || t.Year() > 9999 {
		return time.Time{}
	}
	return t.Truncate(time.Millisecond)
}

// RowsRead counts the rows that sources have read, committed or not.
func RowsRead(s engine.Stats) (rows int64) {
	for _, n := range s.Nodes {
		if n.Kind == dsl.Source {
			rows += n.In
		}
	}
	return rows
}
