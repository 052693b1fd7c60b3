package queries

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func TestQueries(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.fill(t)
	s.fillWeek(t)
	before := s.holdings(t)
	t.Run("DuckDB", s.agreeWithDuckDB)
	t.Run("Seeking", s.seekLikeScans)
	t.Run("Failures", s.fail)
	t.Run("Interrupts", s.interrupt)
	if after := s.holdings(t); after != before {
		t.Errorf("the log had\n%s\nand after the queries\n%s", before, after)
	}
	var waiting sync.WaitGroup
	waiting.Go(func() { t.Run("Prometheus", s.scrape) }) // it takes seconds to find its targets
	t.Run("ThreeWays", s.agreeWithEachOther)
	t.Run("Sinks", s.readSinks)
	waiting.Wait()
}

// site is a node, and a folder in which commands run.
type site struct {
	*rig.Node
	console   string
	dir, temp string
	client    *kgo.Client
	admin     *kadm.Client
}

func startSite(t *testing.T) *site {
	s := &site{console: "127.0.0.1:" + rig.FreePort(t), dir: t.TempDir(), temp: t.TempDir()}
	s.Node = rig.StartNode(t, "--admin-listen", s.console, "--registry-listen", "none", "--query-timeout", testwait.Limit.String())
	s.client = s.connect(t)
	s.admin = kadm.NewClient(s.client)
	return s
}

func (s *site) connect(t *testing.T, options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(16<<10))...)
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

// create creates a topic that keeps records of any age.
func (s *site) create(t *testing.T, topic string, partitions int32, policy string) {
	_, err := s.admin.CreateTopic(t.Context(), partitions, 1, map[string]*string{"cleanup.policy": &policy, "retention.ms": new("-1")}, topic)
	must(t, err)
}

func (s *site) write(t *testing.T, name, text string) {
	must(t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o644))
}

// command returns a command of millrace, with a TMPDIR that only such commands use.
func (s *site) command(t *testing.T, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, rig.Program(t), args...)
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, append(os.Environ(), "TMPDIR="+s.temp), &strings.Builder{}
	return cmd
}

// output runs a command that must succeed.
func (s *site) output(t *testing.T, args ...string) string {
	t.Helper()
	cmd := s.command(t, args...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v\n%s", args, err, cmd.Stderr)
	}
	s.wantNoTemporaryFiles(t)
	return string(out)
}

// query returns the command line for the parameters of a URL. Only the names of files have a dot.
func (s *site) query(source string, params url.Values) []string {
	args := []string{"query", source}
	if !strings.Contains(source, ".") {
		args = append(args, "--brokers", s.Brokers)
	}
	for _, name := range slices.Sorted(maps.Keys(params)) {
		for _, value := range params[name] {
			args = append(args, "--"+name+"="+value)
		}
	}
	return args
}

func (s *site) wantNoTemporaryFiles(t *testing.T) {
	t.Helper()
	if left, err := os.ReadDir(s.temp); err != nil || len(left) > 0 {
		t.Fatalf("TMPDIR has %v, %v", left, err)
	}
}

// holdings describes the log's topics with their ends, its groups and its transactional IDs.
func (s *site) holdings(t *testing.T) string {
	admin := kadm.NewClient(s.connect(t)) // without cached metadata
	ends, err := admin.ListEndOffsets(t.Context())
	must(t, err)
	groups, err := admin.ListGroups(t.Context())
	must(t, err)
	transactions, err := admin.ListTransactions(t.Context(), nil, nil)
	must(t, err)
	return fmt.Sprint(ends, groups.Groups(), transactions.TransactionalIDs())
}

// get returns the body of a response, which must have the status 200.
func get(address string) (string, error) {
	resp, err := (&http.Client{Timeout: testwait.Limit}).Get("http://" + address)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", address, resp.Status, body)
	}
	return string(body), err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
