package monitor

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
)

// Tally counts the rows of one chain between two barriers. The shared counters cannot tell an epoch's rows, since a
// split reads ahead while the last epoch commits. The zero value is empty, and one goroutine at a time uses it.
type Tally struct {
	LateRows int64 // counts a row once, however many operators refuse it

	sent    map[*Port]int64
	late    map[*dsl.Node]int64
	failed  map[*dsl.Node]map[string]*int64 // by pattern
	pattern []byte                          // a buffer, so that a known cause costs no allocation
}

// Sent counts the rows that a port has sent.
func (t *Tally) Sent(p *Port, rows int64) {
	t.init()
	t.sent[p] += rows
}

// Late counts the rows that an operator has refused as late.
func (t *Tally) Late(n *dsl.Node, rows int64) {
	t.init()
	t.late[n] += rows
}

// Failed counts a failed row, whose error has its secrets hidden.
func (t *Tally) Failed(n *dsl.Node, cause string) {
	t.pattern = appendPattern(t.pattern[:0], cause)
	if rows := t.failed[n][string(t.pattern)]; rows != nil {
		*rows++
		return
	}
	t.addFailed(n, string(t.pattern), 1)
}

func (t *Tally) addFailed(n *dsl.Node, pattern string, rows int64) {
	t.init()
	if t.failed[n] == nil {
		t.failed[n] = map[string]*int64{}
	}
	causes := t.failed[n]
	if causes[pattern] == nil && len(causes) >= maxCauses {
		pattern = otherCauses
	}
	if causes[pattern] == nil {
		causes[pattern] = new(int64)
	}
	*causes[pattern] += rows
}

func (t *Tally) init() {
	if t.sent == nil {
		t.sent, t.late = map[*Port]int64{}, map[*dsl.Node]int64{}
		t.failed = map[*dsl.Node]map[string]*int64{}
	}
}

func (t *Tally) reset() {
	t.LateRows = 0
	clear(t.sent)
	clear(t.late)
	clear(t.failed)
}

// openTotals is what a shard has counted since its last commit.
type openTotals struct {
	mu sync.Mutex
	Tally
	sinksBefore map[*dsl.Node]int64 // Node.In; a sink takes no row before the last epoch has committed
}

// CountInEpoch moves a chain's tally into the open epoch.
func (p *Progress) CountInEpoch(t *Tally) {
	o := &p.open
	o.mu.Lock()
	defer o.mu.Unlock()
	o.LateRows += t.LateRows
	for port, rows := range t.sent {
		o.Sent(port, rows)
	}
	for n, rows := range t.late {
		o.Late(n, rows)
	}
	for n, causes := range t.failed {
		for pattern, rows := range causes {
			o.addFailed(n, pattern, *rows)
		}
	}
	t.reset()
}

// OpenTotals returns what the shard has counted since the last ResetTotals. read holds the rows of each source.
func (p *Progress) OpenTotals(read map[*dsl.Node]int64) Totals {
	o, now := &p.open, time.Now().UnixMilli()
	o.mu.Lock()
	defer o.mu.Unlock()
	open, whole := Totals{}, Count{Late: o.LateRows, FirstMs: now}
	for _, port := range p.edges {
		if rows := o.sent[port]; rows > 0 {
			open[portKey(port.edge)] = Count{Out: rows}
		}
	}
	for n, st := range p.stats {
		c := Count{In: read[n], Out: o.sentBy(st.outputs), Late: o.late[n]}
		whole.In += c.In
		switch n.Kind {
		case dsl.Operator:
			c.In = o.sentBy(st.inputs)
		case dsl.Sink:
			c.In = st.In.Load() - o.sinksBefore[n]
			whole.Out += c.In
		}
		name, _, _ := strings.Cut(n.Name, ".")
		for pattern, rows := range o.failed[n] {
			c.Failed += *rows
			open.add(nodeKey(n.Kind, cmp.Or(n.PartOf, name))+":"+strings.ToValidUTF8(pattern, ""), Count{Failed: *rows, LastMs: now})
		}
		whole.Failed += c.Failed
		if c != (Count{}) {
			open[nodeKey(n.Kind, n.Name)] = c
		}
	}
	open[""] = whole
	open.limitCauses()
	return open
}

func (t *Tally) sentBy(ports []*Port) (rows int64) {
	for _, port := range ports {
		rows += t.sent[port]
	}
	return rows
}

// ResetTotals ends what OpenTotals covers, because it is committed or undone.
func (p *Progress) ResetTotals() {
	o := &p.open
	o.mu.Lock()
	defer o.mu.Unlock()
	o.reset()
	o.sinksBefore = map[*dsl.Node]int64{}
	for n, st := range p.stats {
		if n.Kind == dsl.Sink {
			o.sinksBefore[n] = st.In.Load()
		}
	}
}
