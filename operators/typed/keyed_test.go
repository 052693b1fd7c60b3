package typed

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// An order tells the operator of these tests what to do. All times are milliseconds.
type order struct {
	Do string
	N  int64
}

type tally struct {
	Rows, Period, Ticks int64
}

type report struct {
	What string
	Rows int64
}

const ms = 1000

// obey counts and reports each row, and then follows its order. It changes everything before it fails.
func obey(struct{}) Process[order, tally, report] {
	after := func(k *Key[tally, report], n int64) { k.SetTimer(k.Time().Add(time.Duration(n) * time.Millisecond)) }
	return Process[order, tally, report]{
		Row: func(k *Key[tally, report], o order) error {
			k.State.Rows++
			k.Emit(report{o.Do, k.State.Rows})
			switch o.Do {
			case "set":
				after(k, o.N)
			case "tick": // 40 times
				k.State.Period, k.State.Ticks = o.N, 40
				after(k, o.N)
			case "forever":
				k.State.Period, k.State.Ticks = o.N, -1
				after(k, o.N)
			case "trap":
				k.State.Ticks, k.State.Period = 0, -1
				after(k, o.N)
			case "cancel":
				k.ClearTimer()
			case "clear":
				k.ClearState()
			case "far":
				k.SetTimer(time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC))
			case "fail":
				after(k, o.N)
				return errors.New("failed")
			case "panic":
				k.ClearTimer()
				panic("panicked")
			}
			return nil
		},
		Timer: func(k *Key[tally, report]) error {
			if k.State.Ticks >= 0 {
				k.Emit(report{"timer", k.State.Rows})
			}
			if k.State.Ticks != 0 {
				k.State.Ticks--
				after(k, k.State.Period)
			} else if k.State.Period < 0 {
				k.ClearState()
				after(k, 1)
				panic("trapped")
			}
			return nil
		},
	}
}

func mustKeyed[C, In, State, Out any](t testing.TB, build func(C) Process[In, State, Out]) *operators.Spec {
	t.Helper()
	s, err := Keyed("under_test", "", build)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func orderCase(t *testing.T, expire int64) operatortest.Case {
	c := operatortest.Case{Spec: mustKeyed(t, obey), Schema: operatortest.Schema(t, "key: string, do: string, n: int64|null"), Config: operatortest.Config{"by": "key"}}
	if expire > 0 {
		c.Config["expire"] = time.Duration(expire) * time.Millisecond
	}
	return c
}

func orderRow(at int64, do string, n any) operatortest.Row {
	return operatortest.Row{Values: []any{"a", do, n}, At: at * ms}
}

// expectRows compares only the plain run; TestKeyedAgainstNaiveModel varies the rest.
func expectRows(t *testing.T, c operatortest.Case) {
	t.Helper()
	if got := operatortest.Run(t, c); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(c.Want))) {
		t.Errorf(" got %q\nwant %q", got, c.Want)
	}
}

func TestKeyed(t *testing.T) {
	type rows = []operatortest.Row
	for name, c := range map[string]struct {
		expire int64
		rows   rows
		want   string
	}{
		"a timer precedes the rows of its time": {0, rows{orderRow(1, "set", 2), orderRow(3, "cancel", 0)}, "a set 1 @1000|a timer 1 @3000|a cancel 2 @3000"},
		"a timer is replaced":                   {0, rows{orderRow(1, "set", 5), orderRow(2, "set", 9), orderRow(3, "set", 1)}, "a set 1 @1000|a set 2 @2000|a set 3 @3000|a timer 3 @4000"},
		"a past timer fires next":               {0, rows{orderRow(5, "set", -3), orderRow(5, "cancel", 0)}, "a set 1 @5000|a timer 1 @5000|a cancel 2 @5000"},
		"expiry follows its timer":              {4, rows{orderRow(1, "set", 4), orderRow(5, "set", 5)}, "a set 1 @1000|a timer 1 @5000|a set 1 @5000"},
		"expiry ends a chain of timers":         {9, rows{orderRow(1, "forever", 1)}, "a forever 1 @1000"},
		"a late row":                            {0, rows{orderRow(5, "", 0), orderRow(4, "set", 1)}, "a  1 @5000|late: a set 1 @4000"},
		"a row that does not fit":               {0, rows{orderRow(1, "set", nil)}, `errors: a set null @1000: column "n" is null, which does not fit the int64 of order.N; make that a pointer`},
		"a timer too far":                       {0, rows{orderRow(1, "far", 0)}, "errors: a far 0 @1000: a timer in the year 10000; the last is 9999"},
	} {
		t.Run(name, func(t *testing.T) {
			tc := orderCase(t, c.expire)
			tc.Rows, tc.Want = c.rows, strings.Split(c.want, "|")
			expectRows(t, tc)
		})
	}
}

func TestKeyedEndsEndlessTimers(t *testing.T) {
	for period, want := range []string{"without moving on; set it to a later time than its own", "after the end of input; set expire, which ends it"} {
		c := orderCase(t, 0)
		c.Rows = []operatortest.Row{orderRow(1, "forever", period)}
		if got := operatortest.Run(t, c); len(got) != 2 || !strings.HasSuffix(slices.Max(got), want) {
			t.Errorf("period %d: %q", period, got)
		}
	}
}

// modelKey is obey for one key, on a list of its rows.
type modelKey struct {
	name        string
	expire      int64
	state       tally
	timer, last int64 // timer is negative if there is none
	out         []string
}

func (k *modelKey) emit(what string, at int64) {
	k.out = append(k.out, fmt.Sprintf("%s %s %d @%d", k.name, what, k.state.Rows, at*ms))
}

var trapped, panicked = panicOf("trapped"), panicOf("panicked")

//go:embed keyed_test.go
var thisFile string

// panicOf returns the failure that this file's panic with that value becomes.
func panicOf(value string) string {
	before, _, _ := strings.Cut(thisFile, fmt.Sprintf("panic(%q)", value))
	return fmt.Sprintf("panic at keyed_test.go:%d: %s", 1+strings.Count(before, "\n"), value)
}

func (k *modelKey) advance(to int64) {
	expired := k.expire > 0 && k.last+k.expire <= to
	if expired {
		to = k.last + k.expire
	}
	for k.timer >= 0 && k.timer <= to {
		at := k.timer
		if k.timer = -1; k.state.Ticks == 0 && k.state.Period < 0 {
			k.out = append(k.out, fmt.Sprintf("errors: %s null null @%d: %s", k.name, at*ms, trapped))
			continue
		}
		if k.emit("timer", at); k.state.Ticks > 0 {
			k.state.Ticks, k.timer = k.state.Ticks-1, at+max(k.state.Period, 0)
		}
	}
	if expired {
		k.state, k.timer = tally{}, -1
	}
}

func (k *modelKey) row(at int64, do string, n int64) {
	k.advance(at)
	if cause := map[string]string{"fail": "failed", "panic": panicked}[do]; cause != "" {
		k.out = append(k.out, fmt.Sprintf("errors: %s %s %d @%d: %s", k.name, do, n, at*ms, cause))
		return
	}
	k.state.Rows, k.last = k.state.Rows+1, at
	k.emit(do, at)
	switch do {
	case "tick":
		k.state.Period, k.state.Ticks = n, 40
	case "trap":
		k.state.Period, k.state.Ticks = -1, 0
	case "cancel":
		k.timer = -1
	case "clear":
		k.state = tally{}
	}
	if do == "set" || do == "tick" || do == "trap" {
		k.timer = at + max(n, 0)
	}
}

func TestKeyedAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(2, 10) {
		expire := []int64{0, 900, 0, 4000}[i%4]
		c, clocks, keys := orderCase(t, expire), [3]int64{5000, 5000, 5000}, map[any]*modelKey{}
		c.Config["lateness"], c.OutOfOrder = "200ms", 100*ms
		for range 30 + rng.IntN(testseed.Size(20, 90)) {
			split := rng.IntN(len(clocks))
			clocks[split] += []int64{0, 0, 100, 300, 1500}[rng.IntN(5)]
			row := orderRow(clocks[split]-100*rng.Int64N(4), []string{"set", "set", "set", "tick", "trap", "cancel", "clear", "fail", "panic"}[rng.IntN(9)], []int64{-100, 0, 10, 100, 900, 5000}[rng.IntN(6)])
			name := fmt.Sprint("k", rng.IntN(2+4*(i%3)))
			row.Values[0], row.Split, keys[name] = name, int32(split), &modelKey{name: name, expire: expire, timer: -1}
			c.Rows = append(c.Rows, row)
		}
		for _, r := range slices.SortedStableFunc(slices.Values(c.Rows), func(a, b operatortest.Row) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Split, b.Split)) }) {
			keys[r.Values[0]].row(r.At/ms, r.Values[1].(string), r.Values[2].(int64))
		}
		for _, k := range keys {
			k.advance(1 << 50)
			c.Want = append(c.Want, k.out...)
		}
		operatortest.Test(t, c)
	}
}

func TestKeyedLimitsState(t *testing.T) {
	c := orderCase(t, 0)
	c.Spec = mustKeyed(t, func(struct{}) Process[order, []byte, int] {
		return Process[order, []byte, int]{Row: func(k *Key[[]byte, int], o order) error {
			k.State = append(k.State, make([]byte, o.N)...)
			k.Emit(len(k.State))
			return nil
		}}
	})
	c.Rows = []operatortest.Row{orderRow(1, "", 5), orderRow(2, "", 4<<20), orderRow(3, "", 1)}
	want := []string{"a 5 @1000", "a 6 @3000", "errors: a  4194304 @2000: the state of this key would have 4194313 bytes, and the limit is 4 MiB"}
	if got := slices.Sorted(slices.Values(operatortest.Run(t, c))); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func inert[C, In, State, Out any](C) Process[In, State, Out] {
	return Process[In, State, Out]{Row: func(*Key[State, Out], In) error { return nil }}
}

func TestKeyedRefusesTypes(t *testing.T) {
	type none = struct{}
	type odd struct{ Pipe chan int }
	failure := func(_ *operators.Spec, err error) string { return fmt.Sprint(err) }
	for _, c := range [][2]string{
		{failure(Keyed("x", "", inert[odd, order, none, report])), "Pipe"},
		{failure(Keyed("x", "", inert[none, odd, none, report])), "Pipe"},
		{failure(Keyed("x", "", inert[none, order, odd, report])), "Pipe"},
		{failure(Keyed("x", "", inert[none, order, none, odd])), "Pipe"},
		{failure(Keyed("x", "", inert[struct{ Expire int }, order, none, report])), "has the key expire"},
	} {
		if !strings.Contains(c[0], c[1]) {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func TestKeyedFaults(t *testing.T) {
	type none = struct{}
	type process = Process[order, tally, report]
	for want, c := range map[string]struct {
		by   string
		spec *operators.Spec
	}{
		`unknown column "kay"; did you mean key?`: {"kay", mustKeyed(t, obey)},
		`needs a column "price"`:                  {"key", mustKeyed(t, inert[none, struct{ Price int }, none, report])},
		"results have the key's columns already":  {"key", mustKeyed(t, inert[none, order, none, struct{ Key string }])},
		"its Process has no Row":                  {"key", mustKeyed(t, func(none) process { return process{} })},
		panicOf("unprepared"):                     {"key", mustKeyed(t, func(none) process { panic("unprepared") })},
		"cannot be told apart": {"key", mustKeyed(t, func(none) process {
			return process{Row: obey(none{}).Row, Migrate: From(func(old tally) tally { return old })}
		})},
	} {
		tc := orderCase(t, 0)
		tc.Spec, tc.Config["by"] = c.spec, c.by
		if _, err := tc.TryPlan(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestKeyedWarnsOfUnboundedState(t *testing.T) {
	global, stateless := orderCase(t, 0), orderCase(t, 0)
	global.Config["by"], stateless.Spec = []string{}, mustKeyed(t, inert[struct{}, order, struct{}, report])
	for i, c := range []operatortest.Case{orderCase(t, 0), orderCase(t, 10), global, stateless} {
		if got := c.Plan(t).Warnings; (len(got) == 1) != (i == 0) {
			t.Errorf("case %d: %v", i, got)
		}
	}
}
