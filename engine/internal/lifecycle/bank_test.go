package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// The source `bank` stands for a database with transactions over several tables, which form a changefeed. It
// ends its reads anywhere, and takes its time.

func init() {
	connectors.RegisterSource(&connectors.SourceSpec{
		Name: "bank", Plan: planBankSource,
		Fields: []spec.Field{{Name: "table", Type: spec.String, Primary: true}, {Name: "address", Type: spec.String}},
	})
}

// banks holds the bank of each world, by its directory.
var banks sync.Map

func bankOf(env connectors.Env) *bank {
	b, _ := banks.Load(env.Dir)
	return b.(*bank)
}

type bank struct {
	mu      sync.Mutex
	log     []posting
	commits []books // as each transaction has left them
	slot    int     // positions of another are lost
	stallAt int     // if not 0, readers get no further in the log
	targets map[string]*bankTarget
	picky   bool // the targets reject rows with the value unfit
}

// books holds the rows of each table by their IDs.
type books map[string]map[int64]posting

// A posting is a row, or a change in the log.
type posting struct {
	table              string
	id, k, v           int64
	commit             int
	deletes, truncates bool
}

const bankSchema = "schema: {id: int64, k: int64, v: int64, at: timestamp(ms)}"

// commit adds a transaction.
func (b *bank) commit(changes ...posting) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := books{"accounts": {}, "branches": {}, "tellers": {}, "history": {}}
	for table := range now {
		if n := len(b.commits); n > 0 {
			maps.Copy(now[table], b.commits[n-1][table])
		}
	}
	for _, c := range changes {
		switch c.commit = len(b.commits); {
		case c.truncates:
			clear(now[c.table])
		case c.deletes:
			delete(now[c.table], c.id)
		default:
			now[c.table][c.id] = c
		}
		b.log = append(b.log, c)
	}
	b.commits = append(b.commits, now)
}

func (b *bank) locked(do func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	do()
}

// commitAt returns the transaction of a place in the log.
func (b *bank) commitAt(next int) int {
	if next == len(b.log) {
		return len(b.commits)
	}
	return b.log[next].commit
}

// stamp is the commit clock. Snapshots lie between its values.
func stamp(commit int) int64 { return 2 + 2*int64(commit) }

type bankPosition struct {
	Slot     int
	Next     int   // in the log
	Offset   int64 // of the next row
	Snapshot int   // the commit of the table's snapshot, or -1
	Left     int   // the rows of that snapshot that are unread
}

func bankPositionOf(data []byte) (p bankPosition) {
	check(json.Unmarshal(data, &p))
	return p
}

func (p bankPosition) bytes() []byte { return must(json.Marshal(p)) }

func planBankSource(in connectors.SourceInput) (*connectors.SourcePlan, error) {
	p := &connectors.SourcePlan{Schema: in.Schema, Changes: in.Table, ReplaysAhead: in.Table, Continuity: bankContinuity()}
	p.New = func(env connectors.Env, _ []string) (connectors.Source, error) {
		s := &bankSource{bankOf(env), env, in.Config.Get("table").Text, in}
		if in.Table {
			return bankTable{s}, nil
		}
		return s, nil
	}
	p.Changefeed = &connectors.ChangefeedPlan{
		Key: in.Config.Get("address").Text,
		Open: func(_ context.Context, m []connectors.Member) (connectors.ChangefeedReader, error) {
			return openBank(m...), nil
		},
		Claim: func(context.Context, connectors.Env) (string, error) { return "the bank's slot", nil },
	}
	return p, nil
}

func bankContinuity() *connectors.Continuity {
	return &connectors.Continuity{
		Verify: func(_ context.Context, env connectors.Env, position []byte) (v connectors.Verdict, _ error) {
			b := bankOf(env)
			b.locked(func() {
				if bankPositionOf(position).Slot != b.slot {
					v = connectors.Verdict{Reason: "the slot is lost", Broken: true, Shared: "slot"}
				}
			})
			return v, nil
		},
		Renew: func(_ context.Context, env connectors.Env, position []byte) ([]byte, error) {
			b, p := bankOf(env), bankPositionOf(position)
			b.locked(func() {
				if p.Slot != b.slot {
					p.Slot, p.Next = b.slot, len(b.log)
				}
			})
			p.Left = 0
			return p.bytes(), nil
		},
		Replayed: func(position, last []byte) ([]byte, error) {
			p, replay := bankPositionOf(position), bankPositionOf(last)
			p.Snapshot, p.Offset = replay.Snapshot, replay.Offset
			return p.bytes(), nil
		},
	}
}

type bankSource struct {
	*bank
	env   connectors.Env
	table string
	in    connectors.SourceInput
}

func (s *bankSource) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "changes"}}, nil
}

func (s *bankSource) Open(context.Context, connectors.Split, []byte) (connectors.Reader, error) {
	return nil, errors.New("a member is opened by itself")
}

func (s *bankSource) Close() error { return nil }

// snapshot makes a position begin with the table as of a commit.
func (s *bankSource) snapshot(p *bankPosition, commit int) {
	p.Snapshot, p.Left = commit, len(s.commits[commit][s.table])
}

// read returns rows, and moves a position's offset past them.
func (s *bankSource) read(p *bankPosition, rows []posting, stampOf func(commit int) int64) *connectors.Read {
	b := &columnar.Batch{Schema: s.in.Schema, Pos: &columnar.Positions{Source: s.env.Node, Split: "changes"}}
	read, columns := &connectors.Read{Batch: b}, [4][]int64{}
	for _, r := range rows {
		if r.truncates {
			read.Truncated, read.TruncatedAt = true, stampOf(r.commit)
			continue
		}
		for i, value := range []int64{r.id, r.k, r.v, r.id * time.Second.Microseconds()} {
			columns[i] = append(columns[i], value)
		}
		b.Rows, b.Pos.Offset, read.Timestamps = b.Rows+1, append(b.Pos.Offset, p.Offset), append(read.Timestamps, stampOf(r.commit))
		if p.Offset++; s.in.Table {
			b.Back = append(b.Back, r.deletes)
		}
	}
	for i, values := range columns {
		column := columnar.NewBuffer(b.Schema.Columns[i].Type, 0)
		for _, v := range values {
			column.AppendInt64(v)
		}
		b.Cols = append(b.Cols, column.Array())
	}
	read.Next = p.bytes()
	return read
}

// A bankTable is replayed from a new snapshot.
type bankTable struct{ *bankSource }

func (t bankTable) Replay(_ context.Context, _ connectors.Split, from, until []byte) (connectors.Reader, error) {
	if from == nil {
		var p bankPosition
		if until != nil {
			p = bankPositionOf(until)
			t.locked(func() { t.snapshot(&p, len(t.commits)-1) })
		}
		from = p.bytes()
	}
	return bankReplay{openBank(connectors.Member{Source: t, Position: from})}, nil
}

func (bankTable) Extent(context.Context, connectors.Split, []byte) (connectors.Extent, error) {
	return connectors.Extent{Rows: 1}, nil
}

type bankReader struct {
	*bank
	members   []*bankSource
	positions []bankPosition
	next      int
}

func openBank(members ...connectors.Member) *bankReader {
	r, began := &bankReader{positions: make([]bankPosition, len(members))}, false
	for i, m := range members {
		if t, ok := m.Source.(bankTable); ok {
			m.Source = t.bankSource
		}
		if r.members = append(r.members, m.Source.(*bankSource)); m.Position != nil {
			r.positions[i] = bankPositionOf(m.Position)
			r.next, began = r.positions[i].Next, true
		}
	}
	r.bank = r.members[0].bank
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, s := range r.members {
		if p := &r.positions[i]; members[i].Position == nil {
			if *p = (bankPosition{Slot: r.slot, Snapshot: -1}); s.in.Table && began {
				s.snapshot(p, len(r.commits)-1)
			} else if s.in.Table {
				s.snapshot(p, 0)
			}
		}
	}
	return r
}

func (r *bankReader) Read(ctx context.Context) (*connectors.ChangefeedRead, error) {
	pause := rand.N(30 * time.Millisecond)
	r.locked(func() {
		if r.next == len(r.log) {
			pause = connectors.Linger
		}
	})
	if err := wait.For(ctx, pause); err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	rows, stampOf := map[string][]posting{}, stamp
	if i := slices.IndexFunc(r.positions, func(p bankPosition) bool { return p.Left > 0 }); i >= 0 {
		rows[r.members[i].table], stampOf = r.readSnapshot(i), func(int) int64 { return stamp(r.commitAt(r.next)) - 1 }
	} else if rand.N(5) > 0 {
		r.readLog(rows)
	}
	all := &connectors.ChangefeedRead{Partial: r.partial(), Clock: stampOf(r.commitAt(r.next))}
	for i, s := range r.members {
		r.positions[i].Next = r.next
		read := s.read(&r.positions[i], rows[s.table], stampOf)
		read.AtEnd = r.next == len(r.log) && !all.Partial
		all.Members = append(all.Members, read)
	}
	if !all.Partial {
		all.Clock = stamp(r.commitAt(r.next))
	}
	return all, nil
}

func (r *bankReader) readSnapshot(member int) (rows []posting) {
	p := &r.positions[member]
	table := r.commits[p.Snapshot][r.members[member].table]
	ids := slices.Sorted(maps.Keys(table))
	for range min(p.Left, 1+rand.N(6)) {
		p.Left--
		rows = append(rows, table[ids[p.Left]])
	}
	return rows
}

func (r *bankReader) readLog(rows map[string][]posting) {
	wasPartial, first, plain := r.partial(), r.commitAt(r.next), false
	for n := 1 + rand.N(25); n > 0 && r.next < len(r.log) && (r.stallAt == 0 || r.next < r.stallAt); n-- {
		c := r.log[r.next]
		if c.truncates && (plain || c.commit != first) {
			return
		}
		if i := slices.IndexFunc(r.members, func(s *bankSource) bool { return s.table == c.table }); i >= 0 && c.commit > r.positions[i].Snapshot {
			rows[c.table], plain = append(rows[c.table], c), !c.truncates
		}
		if r.next++; wasPartial && !r.partial() {
			return
		}
	}
}

func (r *bankReader) partial() bool {
	commit := r.commitAt(r.next)
	return r.next > 0 && r.log[r.next-1].commit == commit ||
		slices.ContainsFunc(r.positions, func(p bankPosition) bool { return p.Left > 0 || p.Snapshot >= commit })
}

func (*bankReader) Committed(context.Context, [][]byte) error { return nil }
func (*bankReader) Original(int, int) []byte                  { return nil }
func (*bankReader) Close() error                              { return nil }

// A bankReplay reads the snapshot of one table.
type bankReplay struct{ *bankReader }

func (r bankReplay) Read(ctx context.Context) (*connectors.Read, error) {
	if r.positions[0].Left == 0 {
		return nil, io.EOF
	}
	all, err := r.bankReader.Read(ctx)
	if err != nil {
		return nil, err
	}
	return all.Members[0], nil
}

func (bankReplay) Committed(context.Context, []byte) error { return nil }
