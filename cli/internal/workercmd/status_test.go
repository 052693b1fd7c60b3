package workercmd

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/cli/internal/profile"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// After its worker was killed, status without flags failed, although list read the default brokers.
func TestStatusFallsBackToTheDefaultBrokers(t *testing.T) {
	t.Setenv(profile.DirVariable, t.TempDir())
	t.Setenv(profile.BrokersVariable, "")
	t.Setenv(profile.NameVariable, "")
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	conn, err := client.Connect(t.Context(), client.ConnectOptions{Seeds: broker.ListenAddrs()})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := engine.ReportFailure(t.Context(), conn.Cluster(), "p", errors.New("line 3")); err != nil {
		t.Fatal(err)
	}
	silent := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer silent.Close()
	ignorant := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, `{"status":404,"detail":"not at this console"}`)
	}))
	defer ignorant.Close()

	for _, c := range []struct{ console, args, want string }{
		{silent.URL, "p", "p: failed"},
		{ignorant.URL, "p", "p: failed"},
		{silent.URL, "q", "(see millrace pipeline list); no console answers at " + silent.URL},
		{silent.URL, "p --console " + silent.URL, "or read the log with --brokers"},
		{ignorant.URL, "p --console " + ignorant.URL, "not at this console"},
		{ignorant.URL, "p --user ann --password-file -", "not at this console"},
	} {
		var out strings.Builder
		command := status(term.New(strings.NewReader("secret\n"), &out, io.Discard))
		for flag, value := range map[string]string{"console": c.console, "brokers": broker.ListenAddrs()[0]} {
			if err := command.Flags().Lookup(flag).Value.Set(value); err != nil { // replaces the default, without giving the flag
				t.Fatal(err)
			}
		}
		command.SetArgs(strings.Fields(c.args))
		command.SetErr(&out)
		command.SilenceUsage = true
		if _ = command.ExecuteContext(t.Context()); !strings.Contains(out.String(), c.want) {
			t.Errorf("status %s lacks %q:\n%s", c.args, c.want, &out)
		}
	}
}

// The shards' ROWS IN did not add up to the pipeline's, since they begin again with each layout.
func TestShardsSaySinceWhenTheyCount(t *testing.T) {
	var p pipeview.Pipeline
	p.Shards = []pipeview.Shard{{RowsIn: new(int64(7))}}
	rows := shardRows(p)
	if i := slices.Index(rows[0], "ROWS SINCE REBALANCE"); i < 0 || rows[1][i] != "7" {
		t.Error(rows)
	}
}
