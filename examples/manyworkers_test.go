package examples

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/cli"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// transcript is what commands in the background have said.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *transcript) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *transcript) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// TestManyWorkers runs the commands of the example's README on a free port, and expects the rows that it shows.
func TestManyWorkers(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	shown, address, dir, said := blocks(t, "many-workers/README.md", ""), testseed.FreeAddress(t), t.TempDir(), &transcript{}
	local := strings.NewReplacer("--data ", "--data "+dir+"/", "run ", "run many-workers/", " --brokers 127.0.0.1:9092", "", " &", " --admin-listen none")
	run := func(command string) (printed string) {
		args, where := strings.Fields(local.Replace(command))[1:], "--brokers"
		if args[0] == "server" {
			where = "--listen"
		}
		if args = append(args, where, address); !strings.HasSuffix(command, "&") {
			printed, _ = millrace(t, args...)
			return printed
		}
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan int)
		go func() { ended <- cli.Run(ctx, args, strings.NewReader(""), io.Discard, said) }()
		t.Cleanup(func() {
			cancel()
			if testwait.Receive(t, command+" to end", ended) != 0 {
				t.Errorf("%s has failed:\n%s", command, said)
			}
		})
		return ""
	}
	until := func(what string, holds func() bool) {
		testwait.For(t, func() error {
			if holds() {
				return nil
			}
			return fmt.Errorf("%s:\n%s", what, said)
		})
	}
	for _, command := range shown[0][1:] {
		run(command)
	}
	until("three shards", func() bool { return strings.Count(said.String(), " of 3") >= 3 })
	run(shown[1][0] + " --admin-listen none")
	var rows []string
	until("the results", func() bool { rows = strings.Fields(run(shown[1][1])); return len(rows) >= len(shown[2]) })
	if slices.Sort(rows); !slices.Equal(rows, shown[2]) {
		t.Errorf("the topic has\n%s", strings.Join(rows, "\n"))
	}
}
