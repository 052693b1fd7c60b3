package statestore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func newRand(t testing.TB) *rand.Rand {
	seed := testseed.Get(t)
	return rand.New(rand.NewPCG(seed, seed))
}

// model is the state of one task done the simple way: a map, copied at every
// commit. The kind of each entry is in its key.
type model struct {
	now       map[modelKey]string
	committed map[modelKey]string
}

type modelKey struct {
	operator  string
	kind      string // kv, timer, words
	partition int32
	ns        int64 // of a timer its time
	key       string
}

func newModel() *model {
	return &model{now: map[modelKey]string{}, committed: map[modelKey]string{}}
}

func (m *model) commit() { m.committed = maps.Clone(m.now) }
func (m *model) abort()  { m.now = maps.Clone(m.committed) }

func (m *model) drop(operator, kind string, ns int64) {
	maps.DeleteFunc(m.now, func(k modelKey, _ string) bool {
		return k.operator == operator && k.kind == kind && k.ns == ns
	})
}

var wordsLayout = Layout{Words: 3, Blobs: 1}

const wordsSpace = 5

var operatorNames = []string{"a", "per_minute"}

// readTask is everything that a task's views show.
func readTask(t testing.TB, task *Task) map[modelKey]string {
	t.Helper()
	got := map[modelKey]string{}
	for _, op := range operatorNames {
		v := task.View(op)
		kv, err := v.kv()
		if err != nil {
			t.Fatal(err)
		}
		for _, ns := range kv.Namespaces(nil) {
			for _, p := range task.Partitions() {
				last := []byte(nil)
				err := v.Scan(p, ns, nil, nil, func(key, value []byte) bool {
					if last != nil && bytes.Compare(last, key) >= 0 {
						t.Fatalf("scan gives %q after %q", key, last)
					}
					last = append([]byte{}, key...)
					got[modelKey{op, "kv", p, ns, string(key)}] = string(value)
					return true
				})
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		readTimers(t, v, op, got)
		readWords(t, v, op, got)
	}
	return got
}

func readTimers(t testing.TB, v *View, op string, got map[modelKey]string) {
	timers, err := v.timers()
	if err != nil {
		t.Fatal(err)
	}
	err = timers.eachLive(new([]byte), func(p int32, entry, _ []byte) error {
		rec, err := parseKey(entry)
		got[modelKey{op, "timer", p, int64(binary.BigEndian.Uint64(rec.user) ^ 1<<63), string(rec.user[timeBytes:])}] = ""
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func wordsText(table *Table, slot Slot) string {
	w := table.Words()[slot:]
	return fmt.Sprintf("%d %d %s", w[0], w[1], table.Blob(slot, 0))
}

func readWords(t testing.TB, v *View, op string, got map[modelKey]string) {
	ts, err := v.Paged(wordsSpace, wordsLayout)
	if err != nil {
		t.Fatal(err)
	}
	var c Cursor
	for _, ns := range ts.Namespaces(nil) {
		last, n := "", len(got)
		for c.Open(ts.At(ns), Span{Partition: AllPartitions}); c.Next(); {
			for _, slot := range c.Slots {
				key := string(c.Page.Key(nil, slot))
				if key < last {
					t.Fatalf("a cursor gives %q after %q", key, last)
				}
				last = key
				got[modelKey{op, "words", c.Page.Partition(slot), ns, key}] = wordsText(c.Page, slot)
			}
		}
		if table := ts.At(ns); c.Err() != nil || !table.spill.rough && table.Estimate() != len(got)-n {
			t.Fatalf("%d keys of %d, %v", len(got)-n, table.Estimate(), c.Err())
		}
	}
}

// actor does random things to a task and to its model.
type actor struct {
	t    *testing.T
	rng  *rand.Rand
	task *Task
	m    *model
}

func (a *actor) key() string {
	n := a.rng.IntN(40)
	if n%5 == 0 {
		return strings.Repeat("long", 5) + fmt.Sprint(n)
	}
	return fmt.Sprintf("%0*d", n%17, n)
}

func (a *actor) act() {
	if err := a.try(); err != nil {
		a.t.Fatal(err)
	}
}

// try does one thing. After an error the model is undefined until the abort.
func (a *actor) try() error {
	op := operatorNames[a.rng.IntN(len(operatorNames))]
	v := a.task.View(op)
	p := a.task.Partitions()[a.rng.IntN(len(a.task.Partitions()))]
	ns := int64(a.rng.IntN(4) - 1)
	key := a.key()
	k := modelKey{op, "kv", p, ns, key}
	var err error
	switch a.rng.IntN(17) {
	case 0, 1, 2:
		value := strings.Repeat("v", a.rng.IntN(50)) + fmt.Sprint(a.rng.IntN(10))
		err = v.Put(p, ns, []byte(key), []byte(value))
		a.m.now[k] = value
	case 3, 4:
		err = v.Delete(p, ns, []byte(key))
		delete(a.m.now, k)
	case 5:
		got, err := v.Get(p, ns, []byte(key))
		if err != nil {
			return err
		}
		if want, ok := a.m.now[k]; ok != (got != nil) || string(got) != want {
			a.t.Fatalf("get %v = %q, want %q %v", k, got, want, ok)
		}
	case 6:
		if a.rng.IntN(10) == 0 {
			err = v.Drop(ns)
			a.m.drop(op, "kv", ns)
		}
	case 7:
		err = v.SetTimer(p, ns*10, []byte(key))
		a.m.now[modelKey{op, "timer", p, ns * 10, key}] = ""
	case 8:
		err = v.DeleteTimer(p, ns*10, []byte(key))
		delete(a.m.now, modelKey{op, "timer", p, ns * 10, key})
	case 9:
		err = a.popTimer(v, op, ns*10)
	case 10:
		if a.rng.IntN(10) == 0 {
			ts, err := v.Paged(wordsSpace, wordsLayout)
			if err != nil {
				return err
			}
			ts.Drop(ns)
			a.m.drop(op, "words", ns)
		}
	case 11, 12:
		err = a.fetchRange(v, op, p, ns)
	default:
		err = a.words(v, op, ns)
	}
	return err
}

// fetchRange reads a random span both ways, and may remove its first key.
func (a *actor) fetchRange(v *View, op string, p int32, ns int64) error {
	ts, err := v.Paged(wordsSpace, wordsLayout)
	if err != nil {
		return err
	}
	s := Span{Partition: p, From: []byte(a.key()), Limit: a.rng.IntN(4), Reverse: a.rng.IntN(3) == 0}
	s.To = [][]byte{nil, []byte(a.key()), After(s.From), AfterPrefix(s.From)}[a.rng.IntN(4)]
	var want, paged, fetched []string
	for k, value := range a.m.now {
		if k.operator == op && k.kind == "words" && k.partition == p && k.ns == ns && k.key >= string(s.From) && !s.beyond([]byte(k.key)) {
			want = append(want, k.key+"\x00"+value)
		}
	}
	if slices.Sort(want); s.Reverse {
		slices.Reverse(want)
	}
	want = want[:min(len(want), cmp.Or(s.Limit, len(want)))]
	table := ts.At(ns)
	var c Cursor
	for c.Open(table, s); !s.Reverse && c.Next(); {
		for _, slot := range c.Slots {
			paged = append(paged, string(c.Page.Key(nil, slot))+"\x00"+wordsText(c.Page, slot))
		}
	}
	slots, err := table.FetchRange(s, nil)
	if err = cmp.Or(c.Err(), err); err != nil {
		return err
	}
	for _, slot := range slots {
		fetched = append(fetched, string(table.Key(nil, slot))+"\x00"+wordsText(table, slot))
	}
	if !slices.Equal(fetched, want) || !s.Reverse && !slices.Equal(paged, want) {
		a.t.Fatalf("%+v: fetched %q, paged %q, want %q", s, fetched, paged, want)
	}
	if len(slots) == 0 || a.rng.IntN(2) == 0 {
		return nil
	}
	delete(a.m.now, modelKey{op, "words", p, ns, string(table.Key(nil, slots[0]))})
	return table.Remove(slots[0])
}

func (a *actor) popTimer(v *View, op string, upTo int64) error {
	p, when, key, ok, err := v.PopTimer(upTo)
	if err != nil {
		return err
	}
	var due []modelKey
	for k := range a.m.now {
		if k.operator == op && k.kind == "timer" && k.ns <= upTo {
			due = append(due, k)
		}
	}
	if ok != (len(due) > 0) {
		a.t.Fatalf("PopTimer = %v with %d due", ok, len(due))
	}
	if !ok {
		return nil
	}
	first := slices.MinFunc(due, func(x, y modelKey) int {
		return cmp.Or(cmp.Compare(x.ns, y.ns), strings.Compare(x.key, y.key), cmp.Compare(x.partition, y.partition))
	})
	got := modelKey{op, "timer", p, when, string(key)}
	if got != first {
		a.t.Fatalf("PopTimer = %v, want %v", got, first)
	}
	delete(a.m.now, got)
	return nil
}

// words upserts a batch of keys and adds to their words, as an aggregate does.
func (a *actor) words(v *View, op string, ns int64) error {
	ts, err := v.Paged(wordsSpace, wordsLayout)
	if err != nil {
		return err
	}
	table := ts.At(ns)
	var keys Keys
	var sel []int32
	n := 1 + a.rng.IntN(10)
	for i := range n {
		key := a.key()
		keys.Off = append(keys.Off, int32(len(keys.Data)))
		keys.Data = append(keys.Data, key...)
		keys.Hash = append(keys.Hash, xxh3.HashString(key))
		keys.Partition = append(keys.Partition, a.task.Partitions()[a.rng.IntN(len(a.task.Partitions()))])
		if a.rng.IntN(4) > 0 {
			sel = append(sel, int32(i))
		}
	}
	keys.Off = append(keys.Off, int32(len(keys.Data)))
	slots := make([]Slot, len(sel))
	if a.rng.IntN(3) == 0 {
		if err := table.Fetch(&keys, sel, slots); err != nil {
			return err
		}
		for j, i := range sel {
			k := modelKey{op, "words", keys.Partition[i], ns, string(keys.Data[keys.Off[i]:keys.Off[i+1]])}
			if want, ok := a.m.now[k]; ok != (slots[j] != 0) || ok && wordsText(table, slots[j]) != want {
				a.t.Fatalf("Fetch of %v gives slot %d, want %q", k, slots[j], want)
			}
		}
	}
	if err := table.Upsert(&keys, sel, slots); err != nil {
		return err
	}
	for j, i := range sel {
		k := modelKey{op, "words", keys.Partition[i], ns, string(keys.Data[keys.Off[i]:keys.Off[i+1]])}
		var x, y uint64
		var blob string
		if old, ok := a.m.now[k]; ok {
			fmt.Sscan(old, &x, &y, &blob)
		}
		table.Words()[slots[j]]++
		table.Words()[slots[j]+1] += 7
		if blob == "" || a.rng.IntN(3) == 0 {
			blob = fmt.Sprintf("b%d", a.rng.IntN(1000))
			err = table.SetBlob(slots[j], 0, []byte(blob))
		} else {
			var b []byte
			b, err = table.MutBlob(slots[j], 0)
			b[0] = 'm'
			blob = "m" + blob[1:]
		}
		if err != nil {
			return err
		}
		a.m.now[k] = fmt.Sprintf("%d %d %s", x+1, y+7, blob)
	}
	return nil
}

func (a *actor) check(when string) {
	a.t.Helper()
	got := readTask(a.t, a.task)
	if maps.Equal(got, a.m.now) {
		return
	}
	for k, v := range got {
		if want, ok := a.m.now[k]; !ok || want != v {
			a.t.Errorf("%v is %q, in the model %q %v", k, v, want, ok)
		}
	}
	for k, want := range a.m.now {
		if _, ok := got[k]; !ok {
			a.t.Errorf("%v is missing, in the model %q", k, want)
		}
	}
	a.t.Fatalf("task and model differ after %s", when)
}

// changelog is a compacted topic: per partition the records in order.
type changelog struct {
	records map[int32][]logRecord
	last    map[string]string // the last value of each live key
	spilled bool
}

type logRecord struct {
	key   string
	value []byte // nil is a tombstone
}

func (c *changelog) positions(epoch uint64) map[int32]Position {
	out := map[int32]Position{}
	for p := range int32(testPartitions) {
		out[p] = Position{Offset: int64(len(c.records[p])), Epoch: epoch, Time: time.UnixMicro(int64(epoch)), Meta: fmt.Append(nil, epoch)}
	}
	return out
}

const testPartitions = 6

var testIdentity = Identity{ClusterID: "c", Pipeline: "p", ChangelogTopicID: [16]byte{1}, Partitions: testPartitions}

func openStore(t testing.TB, fsys vfs.FS) *Store {
	t.Helper()
	s, err := Open(Options{FS: fsys, Dir: "/state", Identity: testIdentity, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// restoreTask loads a task and replays the changelog from its positions.
func restoreTask(t testing.TB, s *Store, partitions []int32, log *changelog) *Task {
	t.Helper()
	task, err := s.Task(partitions)
	if err != nil {
		t.Fatal(err)
	}
	if err := task.Load(); err != nil {
		t.Fatal(err)
	}
	for _, p := range partitions {
		pos, _ := task.Position(p)
		for _, r := range log.records[p][pos.Offset:] {
			if err := task.Restore(p, []byte(r.key), r.value); err != nil {
				t.Fatal(err)
			}
		}
	}
	return task
}

// commitEpoch carries the changes into the changelog as the engine does, and checks
// that they name no key twice.
func commitEpoch(t testing.TB, task *Task, log *changelog, epoch uint64) {
	t.Helper()
	// Timers and sweeps write without asking the disk.
	seen, exact := map[string]bool{}, !log.spilled
	err := task.Changes(func(p int32, key, value []byte) error {
		if id := fmt.Sprint(p, string(key)); seen[id] {
			t.Fatalf("changes name %q twice", key)
		} else {
			seen[id] = true
		}
		var v []byte
		if value != nil {
			v = append([]byte{}, value...)
			if len(v) == 0 {
				t.Fatalf("empty value of %q", key)
			}
		}
		id := fmt.Sprint(p, string(key))
		// A namespace that is dropped and recreated in one epoch may get its old values.
		if last, live := log.last[id]; exact && len(task.dropped) == 0 && (!live && v == nil || live && v != nil && last == string(v)) {
			t.Fatalf("a change of %q that changes nothing: %q", key, v)
		}
		if log.last == nil {
			log.last = map[string]string{}
		}
		if log.last[id] = string(v); v == nil {
			delete(log.last, id)
		}
		log.records[p] = append(log.records[p], logRecord{string(key), v})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	task.Commit()
}

// copyTask restores what Entries gives in a store of its own, and ends the task.
func copyTask(t testing.TB, task *Task) *Task {
	t.Helper()
	entries := &changelog{records: map[int32][]logRecord{}}
	for _, operator := range task.Operators() {
		err := task.View(operator).Entries(func(p int32, key, value []byte) error {
			entries.records[p] = append(entries.records[p], logRecord{string(key), bytes.Clone(value)})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	task.Release()
	return restoreTask(t, openStore(t, vfstest.NewMem()), task.Partitions(), entries)
}

// TestTaskAgainstModel does random things in random epochs that commit or abort,
// checkpoints in slices, crashes, restarts with other sets of partitions, and
// compares with a map after each of them.
func TestTaskAgainstModel(t *testing.T) {
	rng := newRand(t)
	for round := range testseed.Size(1, 12) {
		fsys := vfstest.NewMem()
		s := openStore(t, fsys)
		log := &changelog{records: map[int32][]logRecord{}}
		all := []int32{0, 1, 2, 3, 4, 5}
		a := &actor{t: t, rng: rng, task: restoreTask(t, s, all, log), m: newModel()}
		for epoch := uint64(1); epoch < 120; epoch++ {
			for range rng.IntN(60) {
				a.act()
			}
			if rng.IntN(8) == 0 {
				a.check("writes")
			}
			if rng.IntN(4) == 0 {
				a.task.Abort()
				a.m.abort()
				a.check("abort")
			} else {
				commitEpoch(t, a.task, log, epoch)
				a.m.commit()
			}
			if rng.IntN(6) == 0 {
				if err := a.task.BeginCheckpoint(log.positions(epoch)); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := a.task.StepCheckpoint(1 + rng.IntN(2000)); err != nil {
				t.Fatal(err)
			}
			if rng.IntN(10) == 0 {
				if err := s.Flush(); err != nil {
					t.Fatal(err)
				}
			}
			if rng.IntN(25) == 0 {
				clone := fsys.CrashClone(rng)
				a.task.Release()
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				if rng.IntN(2) == 0 {
					fsys = clone // the power went; otherwise it was a clean stop
				}
				s = openStore(t, fsys)
				a.task = restoreTask(t, s, all, log)
				a.check(fmt.Sprintf("restart (round %d, epoch %d)", round, epoch))
			}
		}
		a.task = copyTask(t, a.task)
		a.check("copying its entries")
		a.task.Release()
		if used, _ := s.MemoryBytes(); used != 0 {
			t.Fatalf("%d bytes of the budget are in use after the last release", used)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
