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
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/operators/spec"

	// Register the built-in connectors and operators.
	_ "github.com/millrace/millrace/connectors/file"
	_ "github.com/millrace/millrace/connectors/generate"
	_ "github.com/millrace/millrace/connectors/stdout"
	_ "github.com/millrace/millrace/connectors/topic"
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
func Main(args []string) int {
	return Run(context.Background(), args, os.Stdin, os.Stdout, os.Stderr)
}

// Run is Main with an explicit context and standard streams, for tests and embedding.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &app{stdin: stdin, term: newTerminal(stdout, stderr)}
	if wantsJSONLogs(args) {
		a.term.useJSON()
		if stderr == os.Stderr { // libraries and custom operators log to the same stream
			slog.SetDefault(a.term.logger(slog.LevelInfo))
		}
	}
	a.grace.Store(int64(idleGrace))
	ctx, stop := a.signals(ctx)
	defer stop()
	root := a.root()
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(a.term)
	root.SetErr(stderr)
	err := checkCommand(root, args)
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	a.term.clear()
	status := exitStatus(err)
	if err != nil {
		a.term.printError("exit", err, "status", status)
	}
	return status
}

// signals cancels ctx on the first SIGINT or SIGTERM. It exits the process on a second signal
// or when the grace period expires, since the command may be blocked on a disk, a named pipe
// or a connector that ignores ctx.
func (a *app) signals(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	got := make(chan os.Signal, 2)
	signal.Notify(got, os.Interrupt, syscall.SIGTERM)
	done := make(chan struct{})
	go func() {
		select {
		case <-got:
			a.term.interrupt(slog.LevelInfo, "stopping", "shutting down cleanly (interrupt again to force)")
			cancel()
		case <-done:
			return
		}
		grace := time.Duration(a.grace.Load())
		switch awaitShutdown(got, done, grace) {
		case secondSignal:
			os.Exit(exitFailed)
		case graceExpired:
			a.term.interrupt(slog.LevelError, "exit", fmt.Sprintf("not stopped after %v, exiting now; committed data is safe", grace), "status", exitFailed)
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

// app is one run of the command line.
type app struct {
	stdin   io.Reader
	term    *terminal
	verbose bool
	grace   atomic.Int64 // a time.Duration: how long the command may take to stop
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:           "millrace",
		Short:         "Stream processing with a built-in log",
		Long:          "Millrace runs YAML pipelines exactly once, over its own Kafka-protocol log or over any Kafka.",
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.PersistentFlags().BoolVarP(&a.verbose, "verbose", "v", false, "log informational messages to standard error")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return usageError{fmt.Errorf("%w (see %s --help)", err, c.CommandPath())}
	})
	for _, g := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{"pipelines", "Pipelines", []*cobra.Command{createCommand(a), a.runCommand(), a.lintCommand(), a.testCommand(), a.evalCommand(), a.explainCommand(), a.planCommand(), a.listCommand(), a.schemaCommand()}},
		{"log", "The log", []*cobra.Command{a.serverCommand(), topicCommands{a}.root(), a.produceCommand(), a.consumeCommand(), groupCommands{a}.root(), txnCommands{a}.root(), a.logCommand()}},
		{"cluster", "Administration", []*cobra.Command{clusterCommands{a}.root(), configCommands{a}.root(), userCommands{a}.root(), aclCommands{a}.root(), quotaCommands{a}.root(), a.certCommand(), profileCommand(a.term)}},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title + ":"})
		for _, c := range g.commands {
			c.GroupID = g.id
		}
		root.AddCommand(g.commands...)
	}
	root.AddCommand(a.versionCommand())
	root.Version = buildVersion().String() // --version
	root.SetVersionTemplate("{{.Version}}\n")
	wrapHelp(root)
	return root
}

// logger returns a logger for standard error, at level Warn or, with --verbose, Info.
func (a *app) logger() *slog.Logger {
	level := slog.LevelWarn
	if a.verbose {
		level = slog.LevelInfo
	}
	return a.term.logger(level)
}

// hide redacts the values of the pipeline's environment variables from text.
func (a *app) hide(text string) string { return a.term.redact(text) }

// exitStatus returns the exit status for a command's result.
func exitStatus(err error) int {
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, new(spec.Errors)), errors.As(err, new(usageError)):
		return exitUsage
	}
	return exitFailed
}
