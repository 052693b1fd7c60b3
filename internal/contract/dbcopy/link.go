package dbcopy

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	"github.com/millrace/millrace/connectors"
)

// Copy is what a source of many tables, its sinks and the engine share in one worker. All of them run in shard 0.
// It is safe for concurrent use, and none of it is stored: after a restart, sinks ask and report again.
type Copy struct {
	// OnlySQL is set if all sinks write to SQL databases.
	OnlySQL bool
	// Comparison is random in a run that compares, and otherwise 0. It tells that run's snapshots from earlier ones.
	Comparison int64
	// Rebuild lists the tables that --rebuild-state names, as [schema.]table. "" stands for all.
	Rebuild []string
	// Origin and OriginEnv are those of the source.
	Origin    Origin
	OriginEnv connectors.Env
	// Source and Sinks are the links that share it.
	Source *Link
	Sinks  []*Link

	mu       sync.Mutex
	unusable map[string]int64 // by Table.ID: the latest snapshot that will not do
	rebuilt  map[string]bool  // by Table.ID: unusable includes what Rebuild asks for
	requests int
}

// Link is the service through which one source or sink takes part in its Copy.
type Link struct {
	*Copy
	// TakesOver is set for a sink that --rebuild-state names. It may then replace the rows of foreign tables.
	TakesOver bool
	// ErrorsRead is set if the node's error rows are routed or dropped. Otherwise one suspends its table.
	ErrorsRead bool
	// Logger, if set, gets a line for each table that is suspended or resumed.
	Logger *slog.Logger

	report Report // guarded by Copy.mu
}

// Report is what a source or sink has said of its tables.
type Report struct {
	Listed      bool     // the source has called SetTables
	Tables      []*Table // that the source copies
	Suspended   []Suspension
	Differences []Difference
}

// Suspension is a table that is not copied at present, under its name in the source.
type Suspension struct {
	Schema, Name string
	Reason, Fix  string
	// Retrying is set while a sink waits for the snapshot with which it tries again.
	Retrying bool
}

// Difference is how a table's copy differs from the source, if at all.
type Difference struct {
	Table                     *Table
	Missing, Extra, Different int64
	// Keys describes the first few rows: "id=7 is missing".
	Keys []string
}

// LinkOf returns a connector's Link. Outside an engine it returns a new one that leads nowhere.
func LinkOf(env connectors.Env) *Link {
	if l, ok := connectors.Service[*Link](env); ok {
		return l
	}
	return &Link{Copy: &Copy{}, Logger: env.Logger}
}

// StableName is the service behind Owner.
type StableName string

// Owner returns the name by which a running sink marks its copies in the target. It stays through a rename with `was`.
func Owner(env connectors.Env) string {
	name, _ := connectors.Service[StableName](env)
	return cmp.Or(string(name), env.Node)
}

// Ask requests a snapshot later than t.Snapshot. Repeats cost nothing.
func (c *Copy) Ask(t *Table) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ask(t)
}

func (c *Copy) ask(t *Table) {
	if c.unusable == nil {
		c.unusable, c.rebuilt = map[string]int64{}, map[string]bool{}
	}
	if latest, asked := c.unusable[t.ID]; !asked || latest < t.Snapshot {
		c.unusable[t.ID] = t.Snapshot
		c.requests++
	}
}

// Requests returns a number that changes whenever Wanted may have a new answer.
func (c *Copy) Requests() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requests
}

// Wanted reports whether a sink or the user needs a snapshot later than t.Snapshot. No request is used up, so none
// is lost with an aborted epoch.
func (c *Copy) Wanted(t *Table) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.rebuilt[t.ID] && (slices.Contains(c.Rebuild, "") || c.Names(t.Schema, t.Name)) {
		c.ask(t)
		c.rebuilt[t.ID] = true
	}
	latest, asked := c.unusable[t.ID]
	return asked && t.Snapshot <= latest
}

// Names reports whether --rebuild-state names this very table.
func (c *Copy) Names(schema, table string) bool {
	return slices.ContainsFunc(c.Rebuild, func(name string) bool { return names(name, schema, table) })
}

// names reports whether a user means a table, by its bare name or as messages show it.
func names(text, schema, table string) bool {
	return text == table || text == schema+"."+table || text == Display(table) || text == Display(schema, table)
}

// CheckTarget is for the Check of an SQL sink. It refuses a target whose tables the source would copy in turn.
// database is as in Survey, and target applies the sink's template.
func (c *Copy) CheckTarget(ctx context.Context, database string, target func(*Table) (schema, name string)) error {
	if c.Origin == nil {
		return nil
	}
	survey, err := c.Origin.Survey(ctx, c.OriginEnv)
	if err != nil || survey.Database != database { // the source's own check reports an error
		return nil
	}
	for _, t := range survey.Tables {
		if schema, name := target(t.Table); !t.Excluded && c.Origin.Copies(schema, name, "") {
			return &connectors.SetupError{
				Problem: fmt.Sprintf("it would copy %s to %s, which source %s reads too", Display(t.Schema, t.Name), Display(schema, name), c.OriginEnv.Node),
				Fix:     "write to another schema or database, or add the copies to the source's exclude",
			}
		}
	}
	return nil
}

// CheckSinks fails if every sink has suspended every table. A comparison reports that by itself.
func (c *Copy) CheckSinks() error {
	tables := c.Source.Report().Tables
	if len(tables) == 0 || c.Comparison != 0 {
		return nil
	}
	var example Suspension
	for _, sink := range c.Sinks {
		suspended := sink.Report().Suspended
		for _, t := range tables {
			i := slices.IndexFunc(suspended, func(s Suspension) bool { return s.Schema == t.Schema && s.Name == t.Name && !s.Retrying })
			if i < 0 {
				return nil
			}
			example = suspended[i]
		}
	}
	return &connectors.SetupError{Problem: "no table can be copied: table " + Display(example.Schema, example.Name) + " is suspended: " + example.Reason, Fix: example.Fix}
}

// SetTables reports the tables that a source copies, without the suspended ones. It keeps the slice.
func (l *Link) SetTables(tables []*Table) {
	l.mu.Lock()
	before := l.report
	l.report.Listed, l.report.Tables = true, tables
	l.mu.Unlock()
	if before.Listed || l.Logger == nil {
		return
	}
	for _, name := range l.Rebuild {
		copied := slices.ContainsFunc(tables, func(t *Table) bool { return names(name, t.Schema, t.Name) })
		suspended := slices.ContainsFunc(before.Suspended, func(s Suspension) bool { return names(name, s.Schema, s.Name) })
		if name != "" && !copied && !suspended {
			l.Logger.Warn(fmt.Sprintf("--rebuild-state %s.%s does nothing: the source copies no such table", l.OriginEnv.Node, name))
		}
	}
}

// SetSuspended reports all tables that this node itself has suspended, and logs what has changed. It keeps the slice.
func (l *Link) SetSuspended(now []Suspension) {
	l.mu.Lock()
	before := l.report.Suspended
	l.report.Suspended = now
	l.mu.Unlock()
	if l.Logger == nil {
		return
	}
	logged := map[string]bool{}
	for _, s := range before {
		logged[s.String()] = true
	}
	for _, s := range now {
		if !logged[s.String()] {
			l.Logger.Warn(s.String())
		}
	}
	for _, s := range before {
		if !(Report{Suspended: now}).Suspends(s.Schema, s.Name) {
			l.Logger.Warn("table " + Display(s.Schema, s.Name) + " is no longer suspended") // a terminal hides Info
		}
	}
}

// Compared reports a sink's result for one table, also if nothing differs. It ignores that of another comparison.
func (l *Link) Compared(comparison int64, d Difference) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if comparison == l.Comparison {
		l.report.Differences = append(l.report.Differences, d)
	}
}

// Report returns what the node has reported. Its slices must not be modified.
func (l *Link) Report() Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.report
}

// Suspends reports whether a table is among the suspended ones.
func (r Report) Suspends(schema, name string) bool {
	return slices.ContainsFunc(r.Suspended, func(s Suspension) bool { return s.Schema == schema && s.Name == name })
}

func (s Suspension) String() string {
	if s.Retrying { // the user may have applied the remedy already
		return "trying table " + Display(s.Schema, s.Name) + " again, with a snapshot"
	}
	return strings.TrimSuffix(fmt.Sprintf("table %s is suspended: %s; %s", Display(s.Schema, s.Name), s.Reason, s.Fix), "; ")
}

// Display joins the parts of a name for a message, and quotes those that are not plain words.
func Display(parts ...string) string {
	shown := slices.Clone(parts)
	for i, part := range parts {
		if part == "" || strings.ContainsFunc(part, func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
			shown[i] = strconv.Quote(part)
		}
	}
	return strings.Join(shown, ".")
}
