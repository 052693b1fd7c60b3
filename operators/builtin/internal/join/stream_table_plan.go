package join

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
)

// planWithTable plans a stream-table join, and chooses one of three operators. If a source table with versions shares a
// changefeed with the stream, a commitJoin joins each row as of its commit. Otherwise a temporalJoin joins such a table
// as of each row's event time. Any other table, a stream without event time, or `lookup: true` gets a lookupJoin.
func planWithTable(in operators.PlanInput) (*operators.Plan, error) {
	stream, other := 0, 1
	if in.Tables[0] != nil {
		stream, other = 1, 0
	}
	c := verb.Read(in)
	on := planOn(c, in.Inputs)
	if in.Tables[other].Key == nil {
		c.Errorf(c.Get("on").Pos, "join-key", "the table has no key, so its rows cannot be told apart").
			Hint = "keep the key columns, or give it a key with the table operator"
	}
	if v := c.Get("within"); v.Set {
		c.Errorf(v.Pos, "join-within", "a stream is joined with the table as of each row's event time, so no interval applies").
			Hint = "remove within"
	}
	keep := c.Get("keep")
	switch side := [2]string{keepLeft, keepRight}[stream]; {
	case isExistence(keep.Text) && stream == 1:
		c.Errorf(keep.Pos, "join-keep", "keep: %s emits left rows, but a stream-table join cannot emit the table's rows", keep.Text).
			Hint = "make the stream the left input"
	case !isExistence(keep.Text) && keep.Text != keepInner && keep.Text != side:
		c.Errorf(keep.Pos, "join-keep", "a stream-table join cannot emit unmatched table rows").
			Hint = "use keep: " + side + " to emit unmatched stream rows, or add regular: true to keep all rows and get a table"
	}
	lateness := c.Micros("lateness")
	if err := c.Err(); err != nil {
		return nil, err
	}
	kept := [2]bool{}
	kept[stream] = keep.Text != keepInner && keep.Text != keepMatched
	shape, where, err := planShape(withStreamTypes(in, on, stream), on, kept)
	if err != nil {
		return nil, err
	}
	stages := make([]*operators.Plan, 2)
	if stages[stream], err = convertKey(&in, stream, &on[stream], on[other].Columns, nullInexact); err != nil {
		return nil, err
	}
	timed, changes := in.EventTime[stream] || in.ByCommit, in.Changes[other]
	ignoresVersions := c.Get("lookup").Bool && timed && changes && !in.ByCommit && (in.Whole == nil || !in.Whole[other])
	changes = changes && !ignoresVersions
	keyed := isKey(on[other], in.Tables[other].Key)
	key := on[other].Indexes
	routed := on
	if !keyed {
		key = nil
		for _, name := range in.Tables[other].Key {
			key = append(key, in.Inputs[other].Index(name))
		}
		// A source's raw change names only the key of the row that it replaces, so only key columns can partition a
		// join that reads raw changes. A stream without event time gains nothing from raw changes. So unless all `on`
		// columns are in the key, its join reads the table's inserts and retractions instead.
		within := withinKey(on, other, in.Tables[other].Key)
		if changes = changes && (timed || len(within[0].Names) == len(on[0].Names)); changes {
			routed = within
		}
	}
	whole, derived := changes && in.Whole != nil && in.Whole[other], changes && in.Derived != nil && in.Derived[other]
	plan := &operators.Plan{
		Output: shape.schema, Through: shape.through(in.Inputs),
		Class: operators.Arrival, Key: [][]string{routed[0].Names, routed[1].Names}, Positions: true,
		Lookup:         !timed || !changes || whole,
		Keeps:          "the current row of each key of the table; the stream's rows until the table has loaded",
		StateVersion:   withTableVersion,
		OldestState:    1,
		StateLayout:    statelayout.Layout{Kind: statelayout.LatestJoin, Inputs: []statelayout.Input{{Key: on[stream].Layout()}, {Rows: statelayout.Rows(in.Inputs[other])}}},
		KeepsEventTime: true,
		KeepsTraces:    true,
		BeforeEach:     stages,
		Holds: func([][]string) traits.HeldRows {
			return rowbuffer.Audit(rowbuffer.Buffer{Space: waitingSpace, Needs: in.Inputs[stream].Columns})
		},
	}
	if changes {
		plan.Changes = make([]bool, 2)
		plan.Changes[other] = true
	}
	if timed && changes {
		plan.Class, plan.SetClass = operators.Exact, true // package dsl lowers the class for a file that is read again
	}
	if timed && (!plan.Lookup || lateness > 0) {
		plan.Timing = verb.PointTiming(lateness, 0)
		plan.Timing.Reach = 1
	}
	if !plan.Lookup {
		plan.Dated = in.Dated != nil && in.Dated[other]
		plan.Keeps = "the latest row of each key of the table"
		if lateness > 0 {
			plan.Keeps += fmt.Sprintf(", and those of the last %v", verb.Duration(lateness))
		}
		plan.Keeps += "; the stream's rows until the table has caught up to their time"
	}
	// Each kind of join keeps the layout under which state version 1 stored it. That version held a derived table's
	// rows without times, which makes them valid from the beginning of time.
	if timed && changes && !derived && !in.ByCommit {
		plan.StateLayout.Kind = statelayout.AsOfJoin
	}
	plan.StateLayout.Lookup = ignoresVersions // or it could equal that of the temporal join
	if !keyed {
		plan.Keeps += "; an index of the table by the columns of on"
		plan.StateLayout.Kind, plan.StateLayout.Lookup = statelayout.IndexedJoin, plan.Lookup
		stored := &plan.StateLayout.Inputs[1]
		stored.Key, stored.TableKey = on[other].Layout(), in.Tables[other].Key
		stored.Partition, stored.Changes = routed[other].Layout(), changes
	}
	held := in.Inputs[stream]
	if in.ByCommit {
		lateness = 0
		if held, err = planByCommit(plan, in, stream); err != nil {
			return nil, err
		}
	}
	plan.New = func() (operators.Operator, error) {
		m := matcher{stream: stream, schema: held, on: on[stream].Indexes, key: routed[stream].Indexes, outer: kept[stream], out: newMatches(shape, stream)}
		m.lister = &lister{in: in, keys: on, waits: !in.ByCommit}
		reads := planNarrowing(in, on, where, [2][]string{}).reads
		m.Uses = reads[:]
		index := func(of func(key, indexed []int) *table.Index) {
			if !keyed {
				m.index = of(key, on[other].Indexes)
			}
			if !keyed || where != nil || isExistence(keep.Text) {
				m.useCandidates(keep.Text, where)
			}
		}
		if plan.Lookup {
			rows := table.NewLookup(in.Inputs[other], key)
			m.table = rows
			index(rows.Index)
			j := &lookupJoin{matcher: m, rows: rows, computed: !changes, timed: timed}
			if keyed {
				return keyedLookup{j}, nil
			}
			return j, nil
		}
		versions := table.NewVersioned(in.Inputs[other], key, lateness)
		versions.Dated = plan.Dated
		m.table = versions
		index(versions.Index)
		j := &temporalJoin{matcher: m, versions: versions}
		switch {
		case in.ByCommit && keyed:
			return keyedCommit{newCommitJoin(j)}, nil
		case in.ByCommit:
			return newCommitJoin(j), nil
		case keyed:
			return keyedTemporal{j}, nil
		}
		return j, nil
	}
	return where.describe(plan), nil
}

// withinKey returns the pairs of `on` columns whose column on the table's side belongs to the table's key.
func withinKey(on [2]verb.Key, table int, key []string) [2]verb.Key {
	within := [2]verb.Key{{Names: []string{}}, {Names: []string{}}}
	for i, name := range on[table].Names {
		if !slices.Contains(key, name) {
			continue
		}
		for side, k := range on {
			w := &within[side]
			w.Columns = append(w.Columns, k.Columns[i])
			w.Names = append(w.Names, k.Names[i])
			w.Indexes = append(w.Indexes, k.Indexes[i])
		}
	}
	return within
}
