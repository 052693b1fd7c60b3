package upgrade

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
)

// A backfill replays only what no state has. A reader of a table must end up with exactly the rows that the table will
// retract, and a replay need not give those rows: input gets deleted, and the operators before the table get edited.
//
//	the input                          its rows come from
//	a table                            a scan of its state
//	a source's table, in a join        a scan of its state, or of a join that alone stores it; a join by time
//	                                   replays the versions, if the source has them
//	a table of windows                 open windows: a scan of its state; final windows: as for a stream
//	a stream that the operator stores  its own state, if the operators upstream have not changed
//	the stream of a lookup             the rows that wait, unless the backfill needs the results
//	any other stream                   a replay
//
// A table that the backfill computes is read like a stream, from its operator.

// supply is where a backfill gets rows from.
type supply uint8

// The values of supply. The first three apply to an edge, the others to all edges of an input.
const (
	fromUpstream supply = iota // the node upstream runs too
	fromTable                  // a scan of the table
	fromWindows                // a scan of the open windows; their operator runs, and emits only final ones
	fromNowhere                // the input gets no rows
	fromOpen                   // a scan of each table, and so no final windows
	fromHolder                 // a source's table, as another operator stores it
	fromOwnState               // what the operator has stored of this input
	fromOwnFinal               // the final windows that the operator has stored, and a scan of the open windows
)

// feed says where one input of an operator gets its rows in a backfill.
type feed struct {
	supply
	rows *stateRows // set for fromHolder, fromOwnState and fromOwnFinal
	lack string     // how the rows differ from a complete replay; "" if they do not
}

// inputs decides what feeds each input in a backfill.
type inputs struct {
	plan *plan.Plan
	oldState
	rebuilt, reloaded []*dsl.Node
	// refilled is the one rebuilt operator of a refill, or nil.
	refilled *dsl.Node
	// sourcesWithGaps are the sources whose replay is so incomplete that rows from state are better, even if those rows
	// are not exact.
	sourcesWithGaps []*dsl.Node
	// snapshots are the sources whose table is read again from a new snapshot. That moves the source's position, so
	// stored rows of the table cannot be used.
	snapshots []*dsl.Node
	// openOnly are the operators that get only the open windows of the tables that are kept; see gaps_forgotten_results.go.
	openOnly []*dsl.Node
}

// oldState is what a backfill knows of the state that it replaces.
type oldState struct {
	last     *committed.Epoch
	recorded *committed.Record
	layouts  map[*dsl.Node]statelayout.Stored // for each operator whose stored state can be read
	doubted  map[*dsl.Node]bool               // operators that may lack rows, and sources whose tables may
	lacks    map[*dsl.Node]*heldLack
}

func (in *inputs) computes(n *dsl.Node) bool {
	return slices.Contains(in.rebuilt, n) || slices.Contains(in.reloaded, n)
}

// feedOf decides where an input of an operator gets its rows. read is set if the backfill needs the operator's results.
func (in *inputs) feedOf(n *dsl.Node, input int, read bool) feed {
	edge := n.Inputs[input][0]
	switch {
	case n == in.refilled:
		return in.refillFeed(input)
	case !plan.Keyed(n), n.Op.Regroups && read:
		return feed{}
	case n.Op.Regroups || n.Op.EmitsChanges: // they keep nothing beyond an epoch
		return feed{supply: fromNowhere}
	case plan.ChangesAt(n, input) != nil:
		return in.sourceTable(n, input)
	case plan.IsTable(edge):
		return in.finalWindows(n, input)
	case slices.Contains(in.reloaded, n) && (!read || n.Table != nil):
		return feed{supply: fromNowhere}
	}
	return in.stream(n, input, read)
}

// supplyOf decides where an edge gets its rows, if its input is fed from upstream.
func (in *inputs) supplyOf(e dsl.Edge) supply {
	switch table := e.From; {
	case !plan.IsTable(e) || !plan.Keyed(table) || e.Port != plan.MainPort || in.computes(table):
		return fromUpstream
	case plan.KeepsAllRows(table):
		return fromTable
	case !plan.IsWindowTable(table):
		return fromUpstream // a custom operator that cannot list its rows
	case in.existed(table):
		return fromWindows
	}
	return fromTable // it begins empty, so it has no final windows
}

func (in *inputs) existed(n *dsl.Node) bool {
	return in.recorded.Names.Owners(dsl.Operator)[in.last.Names.Of(n)] != ""
}

// sourceTable decides the feed of an input that gets the raw changes of a table source.
func (in *inputs) sourceTable(n *dsl.Node, input int) feed {
	source := plan.ChangesAt(n, input)
	byTime := n.Op.Changes != nil && !n.Op.Lookup
	if slices.Contains(in.snapshots, source) || byTime && !source.Source.ReplaysAhead {
		return feed{}
	}
	if rows := in.holderOf(source); rows != nil && (n.Op.Changes != nil || !in.existed(n) && !n.Op.Expires) {
		return feed{supply: fromHolder, rows: rows}
	}
	own := in.stored(n, input, operator.TableRows, operator.WinningRows)
	if own == nil || !in.last.Fingerprints.SamePath(n, input, in.recorded) {
		return feed{}
	}
	return in.ownIf(own.Kind == operator.TableRows && in.holdsAll(own, source), own, source)
}

// holderOf returns the whole table of a source from the state of an operator, or nil.
func (in *inputs) holderOf(source *dsl.Node) *stateRows {
	for _, to := range in.plan.Consumers[plan.Port{Node: source}] {
		if table := to.Node; plan.Keyed(table) && table.Op.Changes == nil && in.existed(table) && !in.computes(table) {
			return scanOf(table)
		}
	}
	for _, f := range in.plan.Stages {
		for input := range f.Head.Inputs {
			if !in.last.Fingerprints.HadWholeTable(f.Head, input, source, in.recorded) {
				continue
			}
			if rows := in.storedAs(f.Head, input, source.Schema, operator.TableRows); rows != nil && in.holdsAll(rows, source) {
				return rows
			}
		}
	}
	return nil
}

// holdsAll reports whether a join has stored the rows of a source's table as a replay would give them.
func (in *inputs) holdsAll(rows *stateRows, source *dsl.Node) bool {
	join := rows.owner
	replaced := in.computes(join) && (in.doubted[join] || in.doubted[source])
	return !replaced && rows.Schema.Equal(rows.schema) && in.last.Fingerprints.SameFormat(join, source, in.recorded)
}

// finalWindows decides the feed of an input that gets a table. A table of windows that is kept no longer has its final
// windows, so they come from the reading operator's own state, or else from a replay.
func (in *inputs) finalWindows(n *dsl.Node, input int) feed {
	paths := plan.PathsTo(n.Inputs[input]...)
	forgets := func(path plan.TablePath) bool { return in.supplyOf(path.Edges[0]) == fromWindows }
	changes := func(path plan.TablePath) bool { return in.supplyOf(path.Edges[0]) == fromUpstream }
	if !slices.ContainsFunc(paths, forgets) || slices.ContainsFunc(paths, changes) {
		return feed{}
	}
	own := in.stored(n, input, operator.TableRows)
	usable := own != nil && in.last.Fingerprints.SamePath(n, input, in.recorded) && in.dropRedefined(own, paths)
	switch {
	case slices.Contains(in.openOnly, n):
		return in.openWindows(n, own, usable, paths)
	case !usable || in.last.Operators.HasForgotten(n):
		return feed{}
	}
	var tables []*dsl.Node
	for _, path := range paths {
		tables = append(tables, path.Origin)
	}
	exact := !in.doubted[n] && own.missing == nil
	if len(paths) == 1 && own.keepFinal(paths[0], in.last) {
		return in.ownIf(exact, own, tables...).as(fromOwnFinal)
	}
	if exact { // the operator's stored rows also include the present open windows
		return feed{supply: fromOwnState, rows: own}
	}
	return feed{}
}

// openWindows decides the feed of an operator that gets only its open windows. If the operator reads several tables, a
// window that is open for the operator can be final in one table. Only the operator's state then has those rows.
func (in *inputs) openWindows(n *dsl.Node, own *stateRows, usable bool, paths []plan.TablePath) feed {
	switch {
	case !usable || len(plan.Origins(n)) == 1:
	case len(paths) == 1 && own.keepFinal(paths[0], in.last):
		return feed{supply: fromOwnFinal, rows: own}
	case !in.doubted[n] && own.missing == nil:
		return feed{supply: fromOwnState, rows: own}
	}
	return feed{supply: fromOpen}
}

// dropRedefined replaces with null the stored columns that the tables upstream now compute in another way. It reports
// false if the rows are unusable: such a column does not allow null, or the path from the table uses it.
func (in *inputs) dropRedefined(rows *stateRows, paths []plan.TablePath) bool {
	return !slices.ContainsFunc(paths, func(path plan.TablePath) bool {
		return in.last.Fingerprints.Redefined(path.Origin, in.recorded, path.Uses(nil)...) ||
			!rows.drop(func(name string) bool {
				return in.last.Fingerprints.Redefined(path.Origin, in.recorded, path.Carries(name))
			})
	})
}

// stream decides the feed of an input that gets a stream.
func (in *inputs) stream(n *dsl.Node, input int, read bool) feed {
	own, lack := in.stored(n, input, operator.StreamRows, operator.WinningRows, operator.WaitingRows), in.lacks[n]
	if n.Op.Lookup && !read && !in.awaitsEndFlush(n) {
		return waitingRows(own, lack)
	}
	if own == nil {
		return feed{}
	}
	var from []*dsl.Node
	for _, e := range n.Inputs[input] {
		from = append(from, e.From)
	}
	upstream := plan.Feeding(in.plan.Graph, from...)
	same := in.last.Fingerprints.SameStream(n, input) && !in.doubted[n] && !slices.Contains(from, nil) &&
		!slices.ContainsFunc(in.rebuilt, func(m *dsl.Node) bool { return upstream[m] })
	switch own.Kind {
	case operator.WinningRows: // the selected rows alone cannot reflect the edit for which a rebuild is requested
		return in.ownIf(false, own, from...)
	case operator.WaitingRows:
		if read || lack != nil && !lack.nullsFit || !same && !n.Op.Lookup { // after an edit, the waiting rows may have no event times
			return feed{}
		}
		same = same && lack == nil
	}
	return in.ownIf(same && own.missing == nil, own, from...)
}

// waitingRows decides the feed for the stream of a lookup whose results are not needed. Only the rows that wait in the
// lookup have had no results yet, and a replay cannot tell them from the other rows.
func waitingRows(own *stateRows, lack *heldLack) feed {
	switch {
	case own == nil:
		return feed{supply: fromNowhere}
	case lack == nil:
		return feed{supply: fromOwnState, rows: own}
	case lack.nullsFit:
		return feed{fromOwnState, own, lack.Text + "; it is null in them"}
	}
	return feed{supply: fromNowhere, lack: lack.Text + ", so they are lost"}
}

// ownIf feeds an input from the operator's own state if those rows are exact, or if a replay of the nodes in from would
// have a gap. Otherwise the input is fed from upstream.
func (in *inputs) ownIf(exact bool, own *stateRows, from ...*dsl.Node) feed {
	upstream := plan.Feeding(in.plan.Graph, from...)
	switch {
	case exact:
		return feed{supply: fromOwnState, rows: own}
	case slices.Contains(in.rebuilt, own.owner) && slices.ContainsFunc(in.sourcesWithGaps, func(source *dsl.Node) bool { return upstream[source] }):
		return feed{fromOwnState, own, own.lack()}
	}
	return feed{}
}

// as changes the supply of a feed that has rows.
func (f feed) as(s supply) feed {
	if f.rows != nil {
		f.supply = s
	}
	return f
}

// stored returns the rows that an operator has stored of an input. It returns nil unless they are of one of the kinds,
// and fit the input's columns.
func (in *inputs) stored(n *dsl.Node, input int, kinds ...operator.RowsKind) *stateRows {
	return in.storedAs(n, input, n.Inputs[input][0].Schema(), kinds...)
}

// awaitsEndFlush reports whether a lookup's table is complete only in the end-of-input flush. Every row of its stream then waits.
func (in *inputs) awaitsEndFlush(lookup *dsl.Node) bool {
	upstream := plan.Feeding(in.plan.Graph, lookup.TableInputs()...)
	return in.plan.Graph.Bounded() && slices.ContainsFunc(in.plan.Stages, func(f *plan.Fragment) bool { return upstream[f.Head] && plan.EmitsByWatermark(f.Head) })
}
