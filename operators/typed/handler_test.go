package typed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

// listed is a state that is cached once it is large. That of unlisted never is, since it has a skipped field.
type (
	listed   struct{ Texts []string }
	unlisted struct {
		listed
		Seen bool `millrace:"-"`
	}
)

// keepTexts adds a text for each row, and removes one with each timer. It spoils the list in place before it fails.
func keepTexts[State any](texts func(*State) *[]string) func(struct{}) Process[order, State, report] {
	show := func(k *Key[State, report], what string, list []string) {
		k.Emit(report{what, int64(len(strings.Join(list, "")))})
	}
	return func(struct{}) Process[order, State, report] {
		return Process[order, State, report]{
			CacheState: true,
			Row: func(k *Key[State, report], o order) error {
				list := texts(&k.State)
				*list = append(*list, o.Do+strings.Repeat(".", int(o.N)))
				show(k, o.Do, *list)
				k.SetTimer(k.Time().Add(6 * time.Millisecond))
				switch o.Do {
				case "clear":
					k.ClearState()
					k.ClearTimer()
				case "fail":
					clear(*list)
					return errors.New("failed")
				}
				return nil
			},
			Timer: func(k *Key[State, report]) error {
				list := texts(&k.State)
				if strings.HasPrefix((*list)[0], "trap") {
					clear(*list)
					return errors.New("trapped")
				}
				*list = (*list)[1:]
				show(k, "timer", *list)
				if len(*list) > 0 {
					k.SetTimer(k.Time().Add(2 * time.Millisecond))
				}
				return nil
			},
		}
	}
}

func TestCachedStateGivesTheSameResults(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(3, 9) {
		c := orderCase(t, []int64{0, 11, 0}[i%3])
		c.NoEventTime = i%3 == 2
		for at := range int64(150) {
			do := append(slices.Repeat([]string{"add"}, 20), "fail", "trap", "clear")[rng.IntN(23)]
			row := orderRow(at, do, rng.Int64N(200))
			row.Values[0] = fmt.Sprint("k", rng.IntN(1+rng.IntN(4)))
			c.Rows = append(c.Rows, row)
		}
		c.Spec = mustKeyed(t, keepTexts(func(s *unlisted) *[]string {
			if s.Seen {
				t.Error("a skipped field has outlived its call")
			}
			s.Seen = true
			return &s.Texts
		}))
		c.Want = operatortest.Run(t, c)
		c.Spec = mustKeyed(t, keepTexts(func(s *listed) *[]string { return &s.Texts }))
		operatortest.Test(t, c)
	}
}

// A large state kept the memory that it shared with the configuration and between its fields, so one key changed another's.
func TestStateIsAValue(t *testing.T) {
	type lists struct{ Current, Previous []int64 }
	for _, size := range []int{2, 1000} {
		initial := make([]int64, size)
		c := orderCase(t, 0)
		c.NoEventTime = true
		c.Spec = mustKeyed(t, func(struct{}) Process[order, lists, int64] {
			return Process[order, lists, int64]{Row: func(k *Key[lists, int64], o order) error {
				if o.Do == "begin" {
					k.State = lists{initial, initial}
					return nil
				}
				k.State.Current[0]++
				k.Emit(k.State.Current[0] - k.State.Previous[0] + initial[0])
				k.State.Previous = k.State.Current
				return nil
			}}
		})
		for range 10 {
			c.Rows = append(c.Rows, orderRow(1, "begin", 0), orderRow(1, "", 0), orderRow(1, "", 0))
			c.Want = append(c.Want, "a 1", "a 1")
		}
		expectRows(t, c)
	}
}

// A list was decoded and encoded for each of its rows.
func TestLargeStateIsDecodedSeldom(t *testing.T) {
	const rows, failing = 1000, 700
	var last *byte
	calls, decoded := 0, 0
	c := orderCase(t, 0)
	c.Spec = mustKeyed(t, func(struct{}) Process[order, []byte, report] {
		return Process[order, []byte, report]{CacheState: true, Row: func(k *Key[[]byte, report], o order) error {
			if k.State == nil {
				k.State = make([]byte, 1000)
			}
			calls++
			if last != &k.State[0] {
				decoded++
			}
			last = &k.State[0]
			before := k.State[0]
			k.State[0] = byte(calls) // differs if the call is repeated
			k.Emit(report{fmt.Sprintf("%04d %d", o.N, before), int64(k.State[0])})
			if o.N == failing {
				return errors.New("failed")
			}
			return nil
		}}
	})
	for n := range rows {
		c.Rows = append(c.Rows, orderRow(1, "", n))
	}
	got := slices.Sorted(slices.Values(operatortest.Run(t, c)))
	if len(got) != rows || decoded > 20 || calls > 2*rows {
		t.Fatalf("%d results from %d calls, for which the state was decoded %d times", len(got), calls, decoded)
	}
	for i := 1; i < rows-1; i++ {
		if strings.Fields(got[i-1])[3] != strings.Fields(got[i])[2] {
			t.Fatalf("the state of %q is not that of %q", got[i], got[i-1])
		}
	}
}

func TestCachedStateFailsOnlyTheRowsAboveItsLimit(t *testing.T) {
	c := orderCase(t, 0)
	c.Spec, c.NoEventTime = mustKeyed(t, keepTexts(func(s *listed) *[]string { return &s.Texts })), true
	for n := range 40 {
		c.Rows = append(c.Rows, orderRow(1, "", 1000))
		c.Want = append(c.Want, fmt.Sprintf("a  %d", 1000*(n+1)))
	}
	c.Rows = slices.Insert(c.Rows, 27, orderRow(1, "", 4<<20))
	c.Want = append(c.Want, "errors: a  4194304: the state of this key would have 4221368 bytes, and the limit is 4 MiB")
	expectRows(t, c)
}

// A backlog for a full key held up all others for minutes.
func TestFullKeyFailsItsRowsInGroups(t *testing.T) {
	var last *byte
	decoded := 0
	c := orderCase(t, 0)
	c.Spec = mustKeyed(t, func(struct{}) Process[order, [][]byte, int] {
		return Process[order, [][]byte, int]{CacheState: true, Row: func(k *Key[[][]byte, int], o order) error {
			k.State = append(k.State, make([]byte, o.N))
			if first := k.State[0]; len(first) > 1 && last != &first[0] {
				last = &first[0]
				decoded++
			}
			k.Emit(len(k.State))
			if o.Do == "clear" {
				k.ClearState()
			}
			return nil
		}}
	})
	c.Rows = []operatortest.Row{orderRow(1, "", 4<<20-100)}
	for range 1000 {
		c.Rows = append(c.Rows, orderRow(1, "", 200), operatortest.Row{Values: []any{"b", "", 1}, At: ms})
	}
	c.Rows = append(c.Rows, orderRow(2, "clear", 0), orderRow(3, "", 1))
	got := operatortest.Run(t, c)
	count := func(prefix string) int {
		return len(slices.DeleteFunc(slices.Clone(got), func(row string) bool { return !strings.HasPrefix(row, prefix) }))
	}
	if len(got) != len(c.Rows) || count("errors: a  200") != 1000 || count("b 1000 ") != 1 || count("a 1 @3000") != 1 || decoded > 50 {
		t.Errorf("%d results, %d errors; the state was decoded %d times", len(got), count("errors"), decoded)
	}
}

// A goroutine emitted after its callback had returned, and its result went to the next key.
func TestKeyFailsAfterItsCallback(t *testing.T) {
	type key = Key[int64, int64]
	uses := []func(*key){
		func(k *key) { k.Emit(-1) }, func(k *key) { k.Time() }, func(k *key) { k.SetTimer(time.Time{}) },
		(*key).ClearTimer, (*key).ClearState, func(k *key) { k.Log() }, func(k *key) { k.Count("n", 1) },
	}
	var stale []*key
	useStale := func() {
		for i, k := range stale {
			k.State = -1
			func() {
				defer func() {
					if cause := recover(); cause != usedLate {
						t.Fatalf("use %d of a stale key: %v", i%len(uses), cause)
					}
				}()
				uses[i%len(uses)](k)
			}()
		}
	}
	r := newKeyedRig(t, 256<<20)
	r.must(r.start(mustKeyed(t, func(struct{}) Process[valued, int64, int64] {
		return Process[valued, int64, int64]{Row: func(k *key, row valued) error {
			k.State += row.Value
			if slices.Contains(stale, k) {
				t.Error("a stale key has become valid again")
			}
			if len(stale)%500 == 0 {
				useStale()
			}
			copied := *k
			copied.Emit(k.State)
			stale = append(stale, k, &copied)
			if k.State == 3 {
				panic("the last call")
			}
			return nil
		}}
	}), "never"))
	for at := range int64(2) {
		r.send(1000, at)
		r.advance(at + 1)
		r.expect(1000, at+1)
	}
	r.send(1, 2)
	r.advance(3)
	useStale()
}
