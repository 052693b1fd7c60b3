package ask

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	keyFilterStep = "chosen_keys"
	// keptBits is the size of keyFilter.kept: 1 MiB. After 100,000 kept keys, 1 % of the other keys are kept too.
	keptBits = 1 << 23
)

// keyFilter drops a topic's records ahead of its table operator, if the query's filters reject their keys.
//
// The table operator stores the last row of every key, on disk if need be, before a filter sees any row. A filter
// cannot simply move ahead of it, since a row that the filter drops can replace a row that it keeps. So:
//
//  1. Only key columns decide, which are equal in all rows of a key. The filters stay where they are.
//  2. A row is kept if an expression might fail on it before a filter has dropped it.
//  3. A row is kept if it lacks a key column: a tombstone, or a record of an earlier version.
//  4. If the records' keys identify the rows, nothing guarantees that the key columns agree with them. So once a record
//     is kept, so are the later records with its key.
//  5. The notes on times and open windows are about all keys, so their observers also get the dropped rows.
type keyFilter struct {
	plan      *Plan
	table     *dsl.Node
	test      keyTest
	byRecords bool // see isKeyedByRecords

	required []int       // the key columns that test reads, and that cannot be null
	identity []int       // the key of the table operator
	watchers []*dsl.Node // the steps that lead to the observers
	kept     func() *[keptBits / 32]atomic.Uint32
}

// filterKeys adds a keyFilter to a graph, if that can drop any record.
func (p *Plan) filterKeys(g *dsl.Graph) {
	p.filteredBy = nil
	if p.topic == nil || p.topic.holds || p.env.Follow || p.readsAll {
		return
	}
	at := slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool {
		return n.Name == p.name+".table" || n.Name == p.stepPrefix()+question.LatestStep
	})
	if at < 0 {
		return
	}
	f := p.newKeyFilter(g, g.Nodes[at])
	if !f.test.canDrop() {
		return
	}
	from := f.table.Inputs[0][0]
	for _, i := range f.test.reads {
		p.filteredBy = append(p.filteredBy, from.Schema().Columns[i].Name)
	}
	n := &dsl.Node{
		Name: p.stepPrefix() + keyFilterStep, Kind: dsl.Operator, OnError: f.table.OnError, Inputs: [][]dsl.Edge{{from}},
		Schema: from.Schema(), HasEventTime: from.From.HasEventTime, NeedPos: true,
		Op: &operators.Plan{
			Output: from.Schema(), Columns: [][]string{slices.Concat(f.table.Op.Key[0], p.filteredBy)},
			PassesThrough: true, InPlace: true, KeepsEventTime: true, New: f.newOperator,
		},
	}
	f.table.Inputs = [][]dsl.Edge{{{From: n}}}
	g.Nodes = slices.Insert(g.Nodes, at, n)
}

// isKeyedByRecords reports whether the bytes of the records' keys identify the rows, rather than decoded columns.
func (p *Plan) isKeyedByRecords() bool {
	return slices.ContainsFunc(p.declared.Record, func(part connectors.Option) bool {
		return part.Value == "key_bytes" && slices.Contains(p.declared.Key, part.Name)
	})
}

// keyNames returns the columns that are equal in all rows of a key.
func (p *Plan) keyNames() []string {
	names := slices.Clone(p.declared.Key)
	if !p.isKeyedByRecords() {
		return names
	}
	for _, part := range p.declared.Record {
		if part.Value == "key" {
			names = append(names, part.Name)
		}
	}
	if p.sink() != nil {
		names = append(names, p.sink().Key...)
	}
	return names
}

func (p *Plan) newKeyFilter(g *dsl.Graph, table *dsl.Node) *keyFilter {
	f := &keyFilter{plan: p, table: table, byRecords: p.isKeyedByRecords()}
	columns := keyColumns{}
	f.kept = sync.OnceValue(func() *[keptBits / 32]atomic.Uint32 { return new([keptBits / 32]atomic.Uint32) })
	for _, name := range p.keyNames() {
		if i := table.Schema.Index(name); i >= 0 {
			columns[name] = i
		}
	}
	f.test = testAfter(g, table, columns)
	for _, c := range p.declared.Columns {
		if i := table.Schema.Index(c.Name()); slices.Contains(f.test.reads, i) && !c.Type.Nullable {
			f.required = append(f.required, i)
		}
	}
	for _, name := range table.Op.Key[0] {
		f.identity = append(f.identity, table.Schema.Index(name))
	}
	for _, n := range g.Nodes[slices.Index(g.Nodes, table):] {
		if step, own := strings.CutPrefix(n.Name, p.stepPrefix()); own && slices.Contains([]string{question.SieveStep, question.BegunStep, question.WatchStep}, step) {
			f.watchers = append(f.watchers, n)
		}
	}
	if !slices.ContainsFunc(f.watchers, func(n *dsl.Node) bool { return n.Name == p.stepPrefix()+question.WatchStep }) {
		f.watchers = nil
	}
	return f
}

// keyFiltering is an instance of a keyFilter.
type keyFiltering struct {
	*keyFilter
	judge   judge
	watcher operators.Output

	encoder                 columnar.KeyEncoder
	keys                    columnar.Keys
	judged, passed, dropped []int32
}

func (f *keyFilter) newOperator() (operators.Operator, error) {
	op := &keyFiltering{keyFilter: f, judge: f.test.newJudge(), watcher: relay{}}
	for _, n := range slices.Backward(f.watchers) {
		step, err := n.Op.New()
		if err != nil {
			return nil, err
		}
		op.watcher = relay{step, op.watcher}
	}
	return question.Stateless(op.process), nil
}

func (f *keyFiltering) process(b *columnar.Batch, out operators.Output) error {
	f.judged = f.judged[:0]
	for row := range b.Selected() {
		if f.hasKey(b, row) {
			f.judged = append(f.judged, row)
		}
	}
	outlooks, err := f.judge(b.Select(f.judged))
	if err != nil {
		return err
	}
	f.hash(b)
	f.choose(b, outlooks)
	if err := f.show(b); err != nil || len(f.passed) == 0 {
		return err
	}
	return out.Emit(b.Select(f.passed))
}

func (f *keyFiltering) hasKey(b *columnar.Batch, row int32) bool {
	if f.byRecords && b.Back != nil && b.Back[row] {
		return false
	}
	for _, i := range f.required {
		if b.Cols[i].IsNull(int(row)) {
			return false
		}
	}
	return true
}

// hash sets the hashes of f.keys.
func (f *keyFiltering) hash(b *columnar.Batch) {
	f.encoder.EncodeValues(b, f.identity, &f.keys)
	f.keys.Hash = slices.Grow(f.keys.Hash[:0], b.Rows)[:b.Rows]
	for row := range b.Selected() {
		f.keys.Hash[row] = xxh3.Hash(f.keys.Key(row))
	}
}

// choose divides the rows into passed and dropped. Only the judged rows have an outlook.
func (f *keyFiltering) choose(b *columnar.Batch, outlooks []outlook) {
	f.passed, f.dropped = f.passed[:0], f.dropped[:0]
	judged, kept := f.judged, f.kept()
	for row := range b.Selected() {
		bit := f.keys.Hash[row] % keptBits
		word, mask := &kept[bit/32], uint32(1)<<(bit%32)
		rejected := false
		if len(judged) > 0 && judged[0] == row {
			judged, rejected = judged[1:], !outlooks[row].needed()
		}
		deletes := b.Back != nil && b.Back[row]
		switch {
		case !rejected || word.Load()&mask != 0:
			f.passed = append(f.passed, row)
			if !deletes && f.byRecords {
				word.Or(mask)
			}
		case !deletes:
			f.dropped = append(f.dropped, row)
		}
	}
}

// show gives the dropped rows to the observers, which recognize them by their Keys.
func (f *keyFiltering) show(b *columnar.Batch) error {
	if f.watchers == nil {
		return nil
	}
	all := *b
	all.Keys = &f.keys
	if len(f.dropped) > 0 {
		if err := f.watcher.Emit(all.Select(f.dropped)); err != nil {
			return err
		}
	}
	if open := f.plan.times.open; open != nil {
		open.forgetReplaced(&all)
	}
	return nil
}

// relay is the Output that leads to a step which cannot fail on a row. Without a step it discards the rows.
type relay struct {
	step operators.Operator
	next operators.Output
}

func (r relay) Emit(b *columnar.Batch) error {
	if r.step == nil {
		return nil
	}
	return r.step.Process(0, b, r.next)
}

func (relay) EmitTo(string, *columnar.Batch) error   { return nil }
func (relay) RowError(*columnar.Batch, int32, error) {}
