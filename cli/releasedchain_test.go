package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

// withTrail is the variable that makes the program register the Go operators of chain.yaml and unread.yaml.
const withTrail = "MILLRACE_TEST_TRAIL"

func init() {
	if os.Getenv(withTrail) == "" {
		return
	}
	type view struct{ Page int64 }
	type offer struct{ Offer string }
	type trail struct {
		Offer string
		Pages []int64
	}
	spec, err := typed.Keyed2("trail", "Lists a user's pages, with the last offer.", func(struct{}) typed.Process2[view, offer, trail, trail] {
		return typed.Process2[view, offer, trail, trail]{
			Left: func(k *typed.Key[trail, trail], v view) error {
				k.State.Pages = append(k.State.Pages, v.Page)
				k.Emit(k.State)
				return nil
			},
			Right: func(k *typed.Key[trail, trail], o offer) error {
				k.State.Offer = o.Offer
				return nil
			},
		}
	})
	if err != nil {
		panic(err)
	}
	operators.Register(spec)
}

// TestChainOfAReleaseResumes: the release had read one partition of views up to 00:10, and the other up to 02:10. The
// views in between count in the second pipeline only if the watermark of the first still holds it back.
func TestChainOfAReleaseResumes(t *testing.T) {
	t.Parallel()
	for _, archive := range stateArchives(t, "chain") {
		today, dir := release{filepath.Dir(archive), program(t)}, t.TempDir()
		want, err := os.ReadFile(filepath.Join(today.dir, "chain.want"))
		if err != nil {
			t.Fatal(err)
		}
		unpack(t, archive, dir)
		addr, _ := server(t, dir)
		workers, kill := today.startChain(t, addr)
		defer kill()
		produceTo(t, addr, "orders", 0, `{"user": "ann", "page": 8}`)
		produceTo(t, addr, "views", 1, viewAt(1, "00:15"), viewAt(3, "00:40"))
		const nextDay = `{"user": "bob", "page": 0, "plan": "", "offer": "", "at": "2026-01-02T01:00:00Z"}`
		produceTo(t, addr, "views", 1, nextDay)
		for _, topic := range []string{"views", "offers"} {
			produceTo(t, addr, topic, 0, nextDay)
		}
		produceTo(t, addr, "plans", 0, strings.Replace(nextDay, "bob", "cyd", 1)) // bob's views only move the time, so they get no plan
		testwait.For(t, func() error {
			results := sections(string(want))
			for topic := range results {
				results[topic] = currentRows(t, addr, topic)
			}
			if got := joinSections(results); got != string(want) {
				return fmt.Errorf("the results of %s are\n%s\nwant\n%s\n%s%s%s", archive, got, want, &workers[0].stderr, &workers[1].stderr, &workers[2].stderr)
			}
			return nil
		})
	}
}

// startChain starts two workers of chain.yaml, and one of behind.yaml.
func (r release) startChain(t *testing.T, addr string) (workers []*background, kill func()) {
	t.Helper()
	var kills []func()
	for i, name := range []string{"chain.yaml", "chain.yaml", "behind.yaml"} {
		b, kill := r.start(t, t.TempDir(), "run", r.pipeline(t, name, "", ""), "--brokers", addr, "--data", ".", "--worker", fmt.Sprint(i))
		workers, kills = append(workers, b), append(kills, kill)
	}
	return workers, func() {
		for _, kill := range kills {
			kill()
		}
	}
}

func viewAt(page int, clock string) string {
	return fmt.Sprintf(`{"user": "ann", "page": %d, "at": "2026-01-01T%s:00Z"}`, page, clock)
}

func produceTo(t *testing.T, addr, topic string, partition int, rows ...string) {
	t.Helper()
	for _, row := range rows {
		millrace(t, row, "produce", topic, "--partition", fmt.Sprint(partition), "--brokers", addr).want(t, 0)
	}
}
