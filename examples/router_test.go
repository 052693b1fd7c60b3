package examples

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cli"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// routerSite runs the example in processes of their own.
type routerSite struct {
	*testing.T
	address, dir string
	said         transcript
}

func newRouterSite(t *testing.T) *routerSite {
	testseed.Slow(t)
	t.Parallel()
	s := &routerSite{T: t, address: testseed.FreeAddress(t), dir: t.TempDir()}
	s.start("server", "--data", s.dir+"/log", "--listen", s.address)
	millrace(t, "cluster", "wait", "--nodes", "1", "--max-wait", "5m", "--brokers", s.address)
	millrace(t, "topic", "create", "parcels", "-p", "4", "--brokers", s.address)
	return s
}

func (s *routerSite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *routerSite) start(args ...string) (kill func()) {
	self, err := os.Executable()
	s.must(err)
	cmd := exec.Command(self, append(args, "--admin-listen", "none")...)
	cmd.Args[0], cmd.Stderr = "millrace", &s.said
	s.must(cmd.Start())
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	s.Cleanup(kill)
	return kill
}

func (s *routerSite) worker(name string) (kill func()) {
	return s.start("run", "router/pipeline.yaml", "--brokers", s.address, "--data", s.dir+"/"+name)
}

// expect waits until a topic has these lines. Those with the same first character must be in order.
func (s *routerSite) expect(topic, format string, want []string) {
	s.Helper()
	byPartition := func(a, b string) int { return strings.Compare(a[:1], b[:1]) }
	var got []string
	testwait.For(s.T, func() error {
		var out strings.Builder
		cli.Run(s.Context(), []string{"consume", topic, "--format", format + `\n`, "--brokers", s.address}, strings.NewReader(""), &out, io.Discard)
		got = strings.FieldsFunc(out.String(), func(r rune) bool { return r == '\n' })
		if len(got) < len(want) {
			return fmt.Errorf("%s has %d of %d records:\n%s", topic, len(got), len(want), &s.said)
		}
		return nil
	})
	slices.SortStableFunc(got, byPartition)
	if want := slices.SortedStableFunc(slices.Values(want), byPartition); !slices.Equal(got, want) {
		s.Fatalf("%s has\n%.2000s\nwant\n%.2000s", topic, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestRouterPrintsWhatItsReadmeShows(t *testing.T) {
	s := newRouterSite(t)
	s.worker("a")
	input, err := os.Open("router/parcels.txt")
	s.must(err)
	defer input.Close()
	if cli.Run(t.Context(), []string{"produce", "parcels", "-K", "|", "--tombstones", "--brokers", s.address}, input, io.Discard, &s.said) != 0 {
		t.Fatal(&s.said)
	}
	s.expect("vans", "%k|%s", blocks(t, "router/README.md", "")[1])
	s.expect("parcel-errors", "%t", []string{"parcel-errors"})
}

func TestRouterIsExactThroughKills(t *testing.T) {
	s := newRouterSite(t)
	kills := map[string]func(){"a": s.worker("a"), "b": s.worker("b")}
	testwait.Until(t, "two shards", func() bool { return strings.Count(s.said.String(), " of 2") >= 2 })
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.must(err)
	defer producer.Close()
	want, sent := map[string][]string{}, 0
	send := func() {
		var records []*kgo.Record
		for i := range 500 {
			r, _ := parcel(sent + i)
			records = append(records, r)
		}
		s.must(producer.ProduceSync(t.Context(), records...).FirstErr())
		for _, r := range records {
			_, topics := parcel(sent)
			for _, topic := range topics {
				want[topic] = append(want[topic], fmt.Sprintf("%d %d %s scan=%d %s", r.Partition, r.Timestamp.UnixMilli(), r.Key, sent, r.Value))
			}
			sent++
		}
	}
	for _, name := range []string{"a", "b"} {
		for range 5 {
			send()
		}
		kills[name]()
		send()
		s.worker(name)
		send()
		for topic, lines := range want {
			s.expect(topic, "%p %T %k %h %s", lines)
		}
	}
}

// parcel returns record i of the input, and the topics that must get it.
func parcel(i int) (r *kgo.Record, topics []string) {
	r = &kgo.Record{Topic: "parcels", Partition: int32(i % 4), Key: fmt.Append(nil, "p", i%28), Headers: []kgo.RecordHeader{{Key: "scan", Value: fmt.Append(nil, i)}}}
	topics = []string{"customs", "freight", "vans"}
	switch kind := i % 5; kind {
	case 3:
		return r, topics
	case 4:
		r.Key = []byte("test-1")
		return r, nil
	default:
		r.Value = fmt.Appendf(nil, `{"n": %d, "country":%q, "kg":%d.0}`, i, []string{"CH", "NL", "NL"}[kind], 70-30*kind)
		return r, topics[kind : kind+1]
	}
}
