package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/millrace/millrace"
	pb "github.com/millrace/millrace/examples/accounts/accountspb"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log"
)

// program is the name under which the test binary is the service.
const program = "./accounts"

func TestMain(m *testing.M) {
	if os.Args[0] == program {
		main()
		return
	}
	m.Run()
}

func TestPipeline(t *testing.T) { millrace.RunTests(t, "pipeline.yaml") }

func TestTheSurvivorAnswersForEveryAccount(t *testing.T) {
	const accounts = 20
	brokers := startBrokers(t)
	a, b := startReplica(t, brokers), startReplica(t, brokers)
	for n := range accounts {
		a.book(n, 1000)
		b.book(n, n)
	}
	for _, r := range []*replica{a, b} {
		testwait.Until(t, "a replica to own only some accounts", func() bool { return r.shares(accounts) })
	}
	for n := range accounts {
		testwait.For(t, func() error { return a.check(n, 1000+n, 2) })
		testwait.For(t, func() error { return b.check(n, 1000+n, 2) })
	}

	a.kill()
	for n := range accounts { // the first reads wait for the failover, and none fails
		must(t, b.check(n, 1000+n, 2))
	}
	for n := range accounts {
		b.book(n, -1)
	}
	for n := range accounts {
		testwait.For(t, func() error { return b.check(n, 999+n, 3) })
	}
	if status, _ := b.call("GET", "/accounts/nobody"); status != http.StatusNotFound {
		t.Errorf("an unknown account has the status %d", status)
	}
	_, shown := b.call("GET", "/millrace/v1/pipelines/accounts/tables/accounts/1")
	if !strings.Contains(shown, `{"account":"1","balance":1000,"recent":[{"account":"1",`) {
		t.Errorf("the console shows %s", shown)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startBrokers(t *testing.T) (address string) {
	node, err := log.Open(t.Context(), log.Options{DataDir: t.TempDir(), Sync: log.SyncOS, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	listener, err := node.Listen("127.0.0.1:0")
	must(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { _ = listener.Serve(context.Background()) })
	t.Cleanup(func() {
		must(t, node.Close(context.Background()))
		serving.Wait()
	})
	return listener.Addr()
}

// replica is a process of the service.
type replica struct {
	t       *testing.T
	address string
	kill    func() // with SIGKILL
}

// startReplica returns once the replica is ready.
func startReplica(t *testing.T, brokers string) *replica {
	self, err := os.Executable()
	must(t, err)
	r, output := &replica{t: t, address: testseed.FreeAddress(t)}, &bytes.Buffer{}
	cmd := exec.Command(self, "--listen", r.address, "--brokers", brokers, "--data", t.TempDir())
	cmd.Args[0], cmd.Stderr = program, output
	must(t, cmd.Start())
	r.kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		t.Logf("the replica at %s has ended with %v\n%s", r.address, cmd.Wait(), output)
	})
	t.Cleanup(r.kill)
	testwait.Until(t, "a replica to be ready", func() bool {
		status, _ := r.call("GET", "/millrace/readyz")
		return status == http.StatusOK
	})
	return r
}

// call follows no redirect. It returns the status 0 if there is no answer.
func (r *replica) call(method, path string) (status int, body string) {
	req, err := http.NewRequestWithContext(testwait.Context(r.t), method, "http://"+r.address+path, nil)
	must(r.t, err)
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(r.t, err)
	return resp.StatusCode, string(text)
}

func (r *replica) book(account, cents int) {
	if status, body := r.call("POST", fmt.Sprintf("/accounts/%d?cents=%d", account, cents)); status != http.StatusAccepted {
		r.t.Fatalf("a booking has got %d %s", status, body)
	}
}

// shares reports whether the replica's console has some accounts, and refers to another replica for some.
func (r *replica) shares(accounts int) bool {
	seen := map[int]bool{}
	for n := range accounts {
		status, _ := r.call("GET", fmt.Sprint("/millrace/v1/pipelines/accounts/tables/accounts/", n))
		seen[status] = true
	}
	return seen[http.StatusOK] && seen[http.StatusTemporaryRedirect]
}

func (r *replica) check(account, balance, bookings int) error {
	status, body := r.call("GET", fmt.Sprint("/accounts/", account))
	got := &pb.Account{}
	if protojson.Unmarshal([]byte(body), got) != nil || got.Balance != int64(balance) || len(got.Recent) != bookings || got.Recent[0].At == nil {
		return fmt.Errorf("account %d: got %d %s, want the balance %d after %d bookings", account, status, body, balance, bookings)
	}
	return nil
}
