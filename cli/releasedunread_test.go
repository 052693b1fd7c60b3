package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

func init() {
	if os.Getenv(withTrail) == "" {
		return
	}
	type addition struct {
		Item string
		Wait int64
	}
	type basket struct{ Items []string }
	spec, err := typed.Keyed("basket", "Lists a user's items, as many seconds after a row as its wait.", func(struct{}) typed.Process[addition, basket, basket] {
		return typed.Process[addition, basket, basket]{
			Row: func(k *typed.Key[basket, basket], a addition) error {
				k.State.Items = append(k.State.Items, a.Item)
				if a.Wait > 0 {
					k.SetTimer(k.Time().Add(time.Duration(a.Wait) * time.Second))
				}
				return nil
			},
			Timer: func(k *typed.Key[basket, basket]) error {
				k.Emit(k.State)
				return nil
			},
		}
	})
	if err != nil {
		panic(err)
	}
	operators.Register(spec)
}

// TestUnreadTopicsOfAReleaseAreRead: in both topics that counts.yaml has yet to read, a view of 02:10 precedes those
// of 00:10 and 00:20. These count only if the release's headers still hold the watermark back.
func TestUnreadTopicsOfAReleaseAreRead(t *testing.T) {
	t.Parallel()
	for _, archive := range stateArchives(t, "unread") {
		today, dir := release{filepath.Dir(archive), program(t)}, t.TempDir()
		want, err := os.ReadFile(filepath.Join(today.dir, "unread.want"))
		if err != nil {
			t.Fatal(err)
		}
		unpack(t, archive, dir)
		addr, _ := server(t, dir)
		var workers []*background
		for _, name := range []string{"counts.yaml", "router.yaml", "unread.yaml"} {
			b, kill := today.startWorker(t, addr, name)
			defer kill()
			workers = append(workers, b)
		}
		untilOutput(t, `"ann"`, "consume", "stream.untimed", "--brokers", addr) // the release's timer
		produceTo(t, addr, "orders", 0, itemOf("ann", "last", 1, ""), itemOf("bob", "last", 1, ""))
		produceTo(t, addr, "views", 1, itemOf("ann", "e", 0, "01T00:40"))
		for partition, user := range []string{"ann", "dan"} { // one for each partition of seen
			produceTo(t, addr, "views", partition, itemOf(user, "next day", 0, "02T01:00"))
		}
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

func (r release) startWorker(t *testing.T, addr, pipeline string) (b *background, kill func()) {
	t.Helper()
	return r.start(t, t.TempDir(), "run", r.pipeline(t, pipeline, "", ""), "--brokers", addr, "--data", ".", "--worker", "a")
}

// itemOf returns an order, or a view at a day and time of January.
func itemOf(user, item string, waitSeconds int64, at string) string {
	row := fmt.Sprintf(`{"user": %q, "item": %q, "wait": %d}`, user, item, waitSeconds)
	if at == "" {
		return row
	}
	return strings.TrimSuffix(row, "}") + fmt.Sprintf(`, "at": "2026-01-%s:00Z"}`, at)
}
