package aggregate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// correctedSessions runs session windows that never close, as totals with a group for each session.
//
// A row of any age can extend a session in both directions, or join two of them. So a session's start cannot be its
// key. Instead, time is divided into panes as long as the gap, and an index maps each pane in which a key has rows to its
// session. A row then costs the same, however long its session is and however many came before.
//
//  1. All rows of a key in one pane belong to one session, and a session has rows in every pane from its first to its last.
//  2. A session's ID is one of its panes. Its state key is the grouping key, followed by the ID.
//  3. When two sessions join, the smaller moves into the larger. So a row or pane moves a logarithmic number of times.
type correctedSessions struct {
	*totals
	gap     int64
	index   *statestore.Tables // by grouping key and pane: the session's ID, as a columnar.OrderedInt64
	scratch *statestore.Tables // holds a session while it moves within its table

	panes, ids, one statekey.Builder
	indexed         []statestore.Slot // by row of a batch
	rows            []int32
	batch           columnar.Batch
	pairs           aggfunc.Merge
	suffix, key     []byte
	elements        []statestore.Slot
	fresh           []int32
}

// The leading words of a session's group. Times are encoded by columnar.OrderedInt64.
const (
	sessionRows = iota
	sessionFirst
	sessionLast
	sessionWords
)

// A pane or ID ends a state key. It is encoded like a key column, so that the calls can find the end of a group's key.
const (
	valueTag = 1 // precedes a value that is not null
	idBytes  = 1 + 8
)

// planCorrectedSessions completes the plan of corrected session windows.
func planCorrectedSessions(plan *operators.Plan, compute *computation, by verb.Key, gap int64) {
	keys := len(by.Names)
	plan.Key = [][]string{by.Names}
	compute.key, compute.reserved = append(compute.key, columnar.Int64), sessionWords
	compute.assignState()
	compute.convert = convertSessions
	plan.New = func() (operators.Operator, error) {
		s := &correctedSessions{totals: newTotals(plan.Output, keys+2, compute), gap: gap}
		r := &s.results
		id := columnar.NewBuffer(columnar.Type{Kind: columnar.Int64}, 0)
		r.keyParts, r.computed = append(slices.Clone(r.cols[:keys]), id), verb.AllColumns(plan.Output)[keys:]
		r.addBounds = func(t *statestore.Table, slots []statestore.Slot) {
			id.Reset(id.Type)
			for _, slot := range slots {
				first, last := spanOf(t, slot)
				r.cols[keys].AppendInt64(first)
				r.cols[keys+1].AppendInt64(last + gap)
			}
		}
		s.deletesFirst = true // a session can take over the start of one that it has absorbed
		return s, nil
	}
}

// convertSessions converts the state of corrected sessions. A replay that lacks rows can divide a session, so only a
// replayed session with all rows is used.
func convertSessions(v *converter) error {
	err := v.groups(rowSpace, func(ns int64, old, replayed group) coverage {
		if v.coverageByCount(ns, old, replayed) == allRows {
			return allRows
		}
		return foreignRows
	})
	if err != nil {
		return err
	}
	return v.copyUnclaimed(nil)
}

// spanOf returns the times of a session's first and last row.
func spanOf(t *statestore.Table, session statestore.Slot) (first, last int64) {
	w := t.Words()[session:]
	return columnar.FromOrderedInt64(w[sessionFirst]), columnar.FromOrderedInt64(w[sessionLast])
}

func (s *correctedSessions) Open(ctx *operators.Context) (err error) {
	if err := s.totals.Open(ctx); err != nil {
		return err
	}
	if s.scratch, err = statestore.NewScratch(1).Tables(rowSpace, s.compute.layout); err != nil {
		return err
	}
	s.index, err = ctx.State.Paged(paneSpace, statestore.Layout{Words: 1})
	return err
}

// Process finds the session of each row, and then adds the rows to their sessions.
func (s *correctedSessions) Process(_ int, b *columnar.Batch, out operators.Output) error {
	args, sel, err := s.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	sel, s.part.Unvalidated = s.validators.runIfNeeded(b, args, sel, out)
	s.rows = s.rows[:0]
	s.panes.Reset()
	for _, row := range sel {
		if t := b.EventTime[row]; t <= operator.SinceEver || t >= operator.Ever {
			out.RowError(b, row, window.ErrTooFar)
			continue
		}
		s.rows = append(s.rows, row)
		s.panes.Add(b.Keys.Partition[row], b.Keys.Key(row), s.encode(s.paneOf(b.EventTime[row])))
	}
	if len(s.rows) == 0 {
		return nil
	}
	if s.indexed, err = s.panes.Upsert(s.index.At(0)); err != nil {
		return err
	}
	for j, row := range s.rows {
		if err := s.place(groupKey{b.Keys.Partition[row], b.Keys.Key(row)}, b.EventTime[row], s.indexed[j]); err != nil {
			return err
		}
	}
	return s.add(s.bySession(b), s.rows, args, false)
}

// bySession returns b with the state keys of the sessions of s.rows.
func (s *correctedSessions) bySession(b *columnar.Batch) *columnar.Batch {
	s.ids.Reset()
	index, j := s.index.At(0).Words(), 0
	for row := range int32(b.Rows) {
		if j == len(s.rows) || s.rows[j] != row {
			s.ids.Add(0, nil, nil)
			continue
		}
		s.ids.Add(b.Keys.Partition[row], b.Keys.Key(row), s.encode(columnar.FromOrderedInt64(index[s.indexed[j]])))
		j++
	}
	keys, _, _ := s.ids.Args()
	s.batch = *b
	s.batch.Keys = (*columnar.Keys)(keys)
	return &s.batch
}

// groupKey is an encoded grouping key.
type groupKey struct {
	partition int32
	key       []byte
}

// session is a group of the open epoch. Its slot is 0 if there is none.
type session struct {
	id   int64
	slot statestore.Slot
}

// place extends a session to a row's time t, or begins one. entry is the index's slot for the row's pane.
func (s *correctedSessions) place(k groupKey, t int64, entry statestore.Slot) error {
	groups, pane := s.state.rows.At(0), s.paneOf(t)
	own, err := s.sessionAt(k, entry)
	if err != nil {
		return err
	}
	first, last := columnar.MaxTime, columnar.MinTime
	if own.slot != 0 {
		first, last = spanOf(groups, own.slot)
	}
	for _, side := range [...]int64{-1, 1} {
		if side < 0 && t >= first || side > 0 && t <= last { // other rows have already tried that neighbor
			continue
		}
		other, err := s.neighbor(k, pane+side, t)
		if err == nil && other.slot != 0 {
			own, err = s.join(k, own, other)
		}
		if err != nil {
			return err
		}
	}
	at := columnar.OrderedInt64(t)
	if own.slot == 0 {
		own.id = pane
		if own.slot, err = s.one.UpsertOne(groups, k.partition, s.stateKey(k, pane)); err != nil {
			return err
		}
		groups.Words()[own.slot+sessionFirst] = at
	}
	if err := groups.Modify(own.slot); err != nil {
		return err
	}
	extend(groups.Words()[own.slot:], at, at)
	s.index.At(0).Words()[entry] = columnar.OrderedInt64(own.id)
	return nil
}

// extend makes the span in a session's words cover two more times.
func extend(words []uint64, first, last uint64) {
	words[sessionFirst] = min(words[sessionFirst], first)
	words[sessionLast] = max(words[sessionLast], last)
}

// sessionAt returns the session that an entry of the index names. A new entry names none.
func (s *correctedSessions) sessionAt(k groupKey, entry statestore.Slot) (found session, err error) {
	id := s.index.At(0).Words()[entry]
	if id == 0 {
		return found, nil
	}
	found.id = columnar.FromOrderedInt64(id)
	found.slot, _, err = s.state.rows.At(0).FetchKey(k.partition, s.stateKey(k, found.id))
	return found, err
}

// neighbor returns the session of a pane, if that has a row less than a gap from t.
func (s *correctedSessions) neighbor(k groupKey, pane, t int64) (session, error) {
	entry, found, err := s.index.At(0).FetchKey(k.partition, s.stateKey(k, pane))
	if !found {
		return session{}, err
	}
	other, err := s.sessionAt(k, entry)
	if other.slot == 0 {
		return session{}, err
	}
	if first, last := spanOf(s.state.rows.At(0), other.slot); t <= first-s.gap || t >= last+s.gap {
		return session{}, nil
	}
	return other, nil
}

// join returns the session that has the rows of a and b. a may be none.
func (s *correctedSessions) join(k groupKey, a, b session) (session, error) {
	if a.slot == 0 || a == b {
		return b, nil
	}
	if s.weight(a) < s.weight(b) {
		a, b = b, a
	}
	groups := s.state.rows.At(0)
	if err := cmp.Or(groups.Modify(a.slot), groups.Modify(b.slot)); err != nil {
		return a, err
	}
	if err := cmp.Or(s.movePanes(k, b, a), s.moveCalls(b, a), s.moveElements(k, b, a)); err != nil {
		return a, err
	}
	into, from := groups.Words()[a.slot:], groups.Words()[b.slot:]
	extend(into, from[sessionFirst], from[sessionLast])
	into[sessionRows] += from[sessionRows]
	from[sessionRows], s.retracted = 0, true // totals then retracts and removes the group
	return a, nil
}

// weight estimates the cost of moving a session.
func (s *correctedSessions) weight(of session) int64 {
	groups := s.state.rows.At(0)
	first, last := spanOf(groups, of.slot)
	return int64(groups.Words()[of.slot+sessionRows]) + (last-first)/s.gap
}

// movePanes points the index's entries of one session to another.
func (s *correctedSessions) movePanes(k groupKey, from, to session) error {
	first, last := spanOf(s.state.rows.At(0), from.slot)
	s.one.Reset()
	for pane := s.paneOf(first); pane <= s.paneOf(last); pane++ {
		s.one.Add(k.partition, k.key, s.encode(pane))
	}
	index := s.index.At(0)
	entries, err := s.one.Upsert(index)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		index.Words()[entry] = columnar.OrderedInt64(to.id)
	}
	return nil
}

// moveCalls merges the state of the calls, except the distinct counts. A function cannot merge within one table, so the
// state passes through a scratch table.
func (s *correctedSessions) moveCalls(from, to session) error {
	groups, through := s.state.rows.At(0), s.scratch.At(0)
	defer s.scratch.Drop(0)
	slot, err := s.one.UpsertOne(through, 0, nil)
	if err != nil {
		return err
	}
	m := &s.pairs
	_, accs := splitDistinct(s.accs)
	merge := func(source, target group) error {
		m.From.Table, m.Src = source.table, append(m.Src[:0], source.slot)
		m.Into.Table, m.Dst = target.table, append(m.Dst[:0], target.slot)
		return s.compute.merge(accs, m)
	}
	if err := merge(group{groups, from.slot}, group{through, slot}); err != nil {
		return err
	}
	return merge(group{through, slot}, group{groups, to.slot})
}

// moveElements moves the values of each distinct count, and counts those that the other session lacks.
func (s *correctedSessions) moveElements(k groupKey, from, to session) (err error) {
	counts, _ := splitDistinct(s.accs)
	for i, count := range counts {
		elements := s.state.elements[i].At(0)
		old, target := bytes.Clone(s.stateKey(k, from.id)), bytes.Clone(s.stateKey(k, to.id))
		if s.elements, err = elements.FetchRange(statestore.Prefixed(k.partition, old), s.elements[:0]); err != nil {
			return err
		}
		s.one.Reset()
		for _, e := range s.elements {
			s.key = elements.Key(s.key[:0], e)
			s.one.Add(k.partition, target, s.key[len(old):])
		}
		keys, rows, slots := s.one.Args()
		if s.fresh, err = elements.UpsertNew(keys, rows, slots, s.fresh[:0]); err != nil {
			return err
		}
		s.state.rows.At(0).Words()[to.slot+count.CountWord()] += uint64(len(s.fresh))
		if err := removeAll(elements, s.elements); err != nil {
			return err
		}
	}
	return nil
}

func (s *correctedSessions) paneOf(t int64) int64 { return (t - calendar.FloorMod(t, s.gap)) / s.gap }

// encode returns a pane or ID as the last column of a key. It is valid until the next call.
func (s *correctedSessions) encode(id int64) []byte {
	s.suffix = binary.BigEndian.AppendUint64(append(s.suffix[:0], valueTag), columnar.OrderedInt64(id))
	return s.suffix
}

// stateKey returns the key of a session or of an entry of the index. It is valid until the next call.
func (s *correctedSessions) stateKey(k groupKey, id int64) []byte {
	s.key = append(append(s.key[:0], k.key...), s.encode(id)...)
	return s.key
}

// ReadKey implements operators.KeyReader. It emits all sessions of a key.
func (s *correctedSessions) ReadKey(partition int32, key []byte, out operators.Output) error {
	return s.scan(statestore.Prefixed(partition, key), out)
}

// ListKeys implements operators.KeyReader.
func (s *correctedSessions) ListKeys(partition int32, from []byte, limit int) (keys [][]byte, err error) {
	for len(keys) < limit {
		next, err := s.totals.ListKeys(partition, from, 1)
		if err != nil || len(next) == 0 {
			return keys, err
		}
		key := next[0][:len(next[0])-idBytes]
		if bytes.Compare(key, from) >= 0 { // from can lie between a key and its sessions
			keys = append(keys, key)
		}
		from = append(slices.Clone(key), valueTag+1)
	}
	return keys, nil
}
