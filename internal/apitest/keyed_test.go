package apitest_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

// release is the verb `visits` as the present release of a program has it.
var release *operators.Spec

func init() {
	deploy(func(*struct{}, struct{}) int { return 0 }, typed.Migration[struct{}]{})
	visits := *release
	visits.Plan = func(in operators.PlanInput) (*operators.Plan, error) { return release.Plan(in) }
	operators.Register(&visits)
}

// emitted is the last result of `visits`. If it is provisional, no stream's sink gets it.
var emitted int

// deploy makes `visits` emit what count returns, an hour after a key's last row.
func deploy[In, State any](count func(*State, In) int, migrate typed.Migration[State]) {
	type key = millrace.Key[State, int]
	var err error
	release, err = typed.Keyed("visits", "", func(struct{}) millrace.Process[In, State, int] {
		return millrace.Process[In, State, int]{
			Migrate: migrate,
			Row: func(k *key, row In) error {
				count(&k.State, row)
				k.SetTimer(k.Time().Add(time.Hour))
				return nil
			},
			Timer: func(k *key) error {
				emitted = count(&k.State, *new(In))
				k.Emit(emitted)
				return nil
			},
		}
	})
	must(err)
}

// Each run reads one more row of a growing file. That row still waits in state when the run ends, and the
// provisional result counts it.
func TestKeyedAcrossReleases(t *testing.T) {
	dir := t.TempDir()
	in, out, input := filepath.Join(dir, "in.jsonl"), filepath.Join(dir, "out.jsonl"), ""
	onError := "fail"
	run := func(want string) {
		t.Helper()
		input += fmt.Sprintf(`{"user": "ann", "pages": 1, "bonus": 1000, "at": %d}`+"\n", 1000*strings.Count(input, "\n"))
		must(os.WriteFile(in, []byte(input), 0o600))
		emitted = -1
		p, err := millrace.Open(fmt.Sprintf(`
pipeline: visits
on_error: %s
options: {state_partitions: 1}
sources: {in: {file: %q, format: json, schema: {user: string, pages: int64, bonus: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators: {seen: {from: in, visits: {by: {name: upper(user)}, expire: never}}}
sinks: {out: {from: seen, file: %q}}`, onError, in, out), millrace.Data(filepath.Join(dir, "data")), millrace.Logger(slog.New(slog.DiscardHandler)))
		if err == nil {
			err = p.Run(t.Context())
			must(p.Close())
		}
		if got := fmt.Sprintf(`{"value":%d} %v`, emitted, err); !strings.Contains(got, want) {
			t.Fatalf("got %s; want %s", got, want)
		}
	}
	type visit struct{ Pages int }
	type first struct{ Pages int }
	deploy(func(s *first, v visit) int { s.Pages += v.Pages; return s.Pages }, typed.Migration[first]{})
	run(`"value":1}`)
	run(`"value":2}`)

	type added struct{ Since, Pages int }
	deploy(func(s *added, v visit) int {
		s.Pages, s.Since = s.Pages+v.Pages, s.Since+v.Pages
		return 10*s.Pages + s.Since
	}, typed.Migration[added]{})
	run(`"value":32}`)

	type retyped struct{ Pages float64 }
	count := func(s *retyped, v visit) int { s.Pages += float64(v.Pages); return int(s.Pages) }
	deploy(count, typed.Migration[retyped]{})
	run("in its State, the field pages was int and is now float64, and its Process has no Migrate from {pages int; since int}; run with --rebuild-state seen")
	deploy(count, millrace.From(func(old added) retyped { return retyped{100 * float64(old.Pages)} }))
	run(`"value":203}`)

	deploy(func(*retyped, struct{ Pages, Bonus int }) int { return 0 }, typed.Migration[retyped]{})
	run("the rows that wait in its state lack the column {bonus: int64}")
	type rewarded struct {
		visit
		Bonus *int
	}
	deploy(func(s *retyped, v rewarded) int {
		if v.Bonus != nil {
			s.Pages += float64(*v.Bonus)
		}
		return count(s, v.visit)
	}, typed.Migration[retyped]{})
	run(`"value":2205}`)

	// A plan approved a release without the migration that had failed.
	words := func(*[]string, visit) int { return 0 }
	deploy(words, millrace.From(func(retyped) []string { panic("unfinished") }))
	onError = "drop"
	run("<nil>")
	deploy(words, typed.Migration[[]string]{})
	run("some keys may still have the state {pages float64}, for which it has no Migrate")
}

func TestKeyedPanicsOnAnUnsupportedType(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, `"odd"`) || !strings.Contains(got, "Done") {
			t.Errorf("got %s", got)
		}
	}()
	type state struct{ Done chan bool }
	millrace.Keyed("odd", func(struct{}) (p millrace.Process[int, state, int]) { return p })
}
