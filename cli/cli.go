// Package cli implements the millrace command line. A program that registers its own operators
// or connectors and then calls Main is a millrace binary with those verbs added:
//
//	func main() { os.Exit(cli.Main(os.Args[1:])) }
//
// The package wires the log to the engine. The exit status is 0 on success, 1 on failure, and
// 2 if the input was invalid and nothing was started.
package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/admincmd"
	"github.com/millrace/millrace/cli/internal/nodecmd"
	"github.com/millrace/millrace/cli/internal/pipecmd"
	"github.com/millrace/millrace/cli/internal/querycmd"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/cli/internal/workercmd"
	_ "github.com/millrace/millrace/connectors/builtin"
	"github.com/millrace/millrace/internal/console"
	_ "github.com/millrace/millrace/operators/builtin"
)

// The exit statuses.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

// Main runs the command line and returns the exit status. It handles SIGINT and
// SIGTERM: the first shuts down cleanly, the second at once.
//
// The console runs each query by starting the program again without its environment, so the code before Main
// should only register things. If args is not os.Args[1:], the console runs no queries.
func Main(args []string) int {
	return Run(context.Background(), args, os.Stdin, os.Stdout, os.Stderr)
}

// Run is Main with an explicit context and standard streams, for tests and embedding.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	console.QueryMain(args)
	t := term.New(stdin, stdout, stderr)
	if term.WantsJSONLogs(args) {
		t.UseJSON()
		if stderr == os.Stderr { // libraries and custom operators log to the same stream
			slog.SetDefault(t.LoggerAt(slog.LevelInfo))
		}
	}
	ctx, stop := signals(ctx, t)
	defer stop()
	endCompletion := term.BeginCompletion(args)
	defer endCompletion()
	root := rootCommand(t, !slices.Equal(args, os.Args[1:]))
	root.SetArgs(querycmd.ShieldComments(args))
	root.SetIn(stdin)
	root.SetOut(t)
	root.SetErr(stderr)
	err := term.CheckCommand(root, args)
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	t.Clear()
	status := exitStatus(err)
	if err != nil {
		t.PrintError("exit", err, "status", status)
	}
	return status
}

// signals cancels ctx on the first SIGINT or SIGTERM. It exits the process on a second signal
// or when the grace period expires, since the command may be blocked on a disk, a named pipe
// or a connector that ignores ctx.
func signals(ctx context.Context, t *term.Terminal) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	got := make(chan os.Signal, 2)
	signal.Notify(got, os.Interrupt, syscall.SIGTERM)
	done := make(chan struct{})
	go func() {
		select {
		case <-got:
			t.Interrupt(slog.LevelInfo, "stopping", "shutting down cleanly (interrupt again to force)")
			cancel()
		case <-done:
			return
		}
		grace := t.Grace()
		switch awaitShutdown(got, done, grace) {
		case secondSignal:
			os.Exit(exitFailed)
		case graceExpired:
			t.Interrupt(slog.LevelError, "exit", fmt.Sprintf("not stopped after %v, exiting now; committed data is safe", grace), "status", exitFailed)
			os.Exit(exitFailed)
		}
	}()
	return ctx, func() {
		signal.Stop(got)
		close(done)
		cancel()
	}
}

// signalDebounce is how long a repeated signal is ignored: timeout(1) signals the process and then
// its process group.
const signalDebounce = 500 * time.Millisecond

// shutdownResult is how a command ended after a signal.
type shutdownResult int

const (
	cleanExit    shutdownResult = iota
	secondSignal                // a second signal arrived
	graceExpired                // the grace period expired
)

// awaitShutdown waits until the command finishes or must be terminated.
func awaitShutdown(got <-chan os.Signal, done <-chan struct{}, grace time.Duration) shutdownResult {
	first := time.Now()
	over := time.After(grace)
	for {
		select {
		case <-got:
			if time.Since(first) >= signalDebounce {
				return secondSignal
			}
		case <-over:
			return graceExpired
		case <-done:
			return cleanExit
		}
	}
}

func rootCommand(t *term.Terminal, embedded bool) *cobra.Command {
	v := buildVersion()
	b := nodecmd.Build{Version: v.Version, Revision: v.Revision, Embedded: embedded}
	root := &cobra.Command{
		Use:           "millrace",
		Short:         "Stream processing with a built-in log",
		Long:          "Millrace runs pipelines in YAML and SQL exactly once, over its own Kafka-protocol log or over\nany Kafka. It also queries topics and files, and copies databases.",
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.PersistentFlags().BoolVarP(&t.Verbose, "verbose", "v", false, "log informational messages to standard error")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return term.Usagef("%w (see %s --help)", err, c.CommandPath())
	})
	for _, g := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{"pipelines", "Pipelines", []*cobra.Command{
			querycmd.Query(t), pipecmd.Create(t), pipecmd.Run(t, b), pipecmd.Lint(t, b.Version), pipecmd.Test(t), pipecmd.Eval(), pipecmd.Explain(t), pipecmd.Plan(t),
			pipecmd.Cleanup(t), workercmd.Pipeline(t), pipecmd.List(t), pipecmd.Schema(),
		}},
		{"log", "The log", []*cobra.Command{
			nodecmd.Server(t, b), admincmd.Topic(t), admincmd.Produce(t), admincmd.Consume(t), admincmd.Group(t), admincmd.Txn(t), nodecmd.Log(),
		}},
		{"cluster", "Administration", []*cobra.Command{
			admincmd.Cluster(t, nodecmd.Recover(t), nodecmd.Restore(t)), admincmd.Config(t), admincmd.User(t), admincmd.ACL(t), admincmd.Quota(t), nodecmd.Cert(), nodecmd.Ready(), remote.ProfileCommand(t),
		}},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title + ":"})
		for _, c := range g.commands {
			c.GroupID = g.id
		}
		root.AddCommand(g.commands...)
	}
	root.AddCommand(versionCommand())
	root.Version = v.String() // --version
	root.SetVersionTemplate("{{.Version}}\n")
	term.WrapHelp(root)
	return root
}

// exitStatus returns the exit status for a command's result.
func exitStatus(err error) int {
	switch {
	case err == nil:
		return exitOK
	case term.IsUsage(err):
		return exitUsage
	}
	return exitFailed
}
