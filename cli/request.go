package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/internal/style"
	"github.com/millrace/millrace/log/client"
)

// withAdmin connects, runs do with an admin client and disconnects.
func (a *app) withAdmin(c *cobra.Command, r *remote, do func(context.Context, *kadm.Client) error) error {
	return a.withConnection(c, r, func(ctx context.Context, conn *client.Connection) error {
		return do(ctx, conn.Admin())
	})
}

// withClient connects, runs do with a client for records and topics and disconnects.
func (a *app) withClient(c *cobra.Command, r *remote, do func(context.Context, *client.Client) error) error {
	return a.withConnection(c, r, func(ctx context.Context, conn *client.Connection) error {
		return do(ctx, client.New(conn.Cluster(), client.Options{Logger: a.logger()}))
	})
}

// withConnection connects, runs do and disconnects.
func (a *app) withConnection(c *cobra.Command, r *remote, do func(context.Context, *client.Connection) error) error {
	if err := r.resolve(c.Flags()); err != nil {
		return err
	}
	if r.origin != "" && r.profile == "" && !r.silent && a.term.errIsTerminal { // the command line does not show it
		style.Fprint(a.term.errors(), style.Faint("millrace: using "+r.brokers+" from "+r.origin), "\n")
	}
	r.stdin = a.stdin
	a.grace.Store(int64(stopGrace))
	answered := a.announceWait(r)
	conn, err := r.connection(c.Context())
	answered()
	if !r.silent {
		a.warnExposed(r.security.secrets()...)
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	err = firstShard(do(c.Context(), conn))
	if errors.Is(err, client.ErrUnknownTopic) {
		return r.withOrigin(fmt.Errorf("%w (see millrace topic list)", err))
	}
	return r.explainDenied(c, err)
}

// announceWait prints a notice unless answered is called within waitNoticeDelay.
func (a *app) announceWait(r *remote) (answered func()) {
	if r.silent {
		return func() {}
	}
	hint := ""
	if r.hasTimeoutFlag {
		hint = " (--timeout)"
	}
	note := time.AfterFunc(waitNoticeDelay, func() {
		fmt.Fprintf(a.term.errors(), "millrace: waiting for a broker at %s; trying for %v%s\n", r.brokers, r.timeout, hint)
	})
	return func() { note.Stop() }
}

// waitNoticeDelay is how long a command waits silently for a broker.
const waitNoticeDelay = 1500 * time.Millisecond

// parentCommand returns a command that only groups subcommands.
func parentCommand(use, short string, children ...*cobra.Command) *cobra.Command {
	var all []string
	for _, child := range children {
		all = append(all, child.Name())
	}
	names := strings.Join(all, ", ")
	c := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  cobra.ArbitraryArgs,
		// Report an unknown subcommand rather than the flags that follow it.
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usagef("%s has no command %q: use one of %s%s", c.CommandPath(), args[0], names, didYouMean(c, args[0]))
			}
			return usagef("%s needs one of %s", c.CommandPath(), names)
		},
	}
	c.AddCommand(children...)
	return c
}

// someArgs requires at least one argument.
func someArgs(what string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usagef("%s needs %s (see %s --help)", c.CommandPath(), what, c.CommandPath())
		}
		return nil
	}
}

// printList prints values as JSON or rows as a table.
func printList(w io.Writer, output string, values any, rows [][]string) error {
	if output == "json" {
		return printJSON(w, values)
	}
	return printTable(w, rows)
}

// withMessage adds the broker's error message to err.
func withMessage(err error, message string) error { return clusterctl.WithMessage(err, message) }

// completionTimeout bounds broker requests during shell completion.
const completionTimeout = 2 * time.Second

// completeWith completes from the result of names, or offers nothing if the brokers are slow.
func (a *app) completeWith(r *remote, names func(context.Context, *kadm.Client) ([]string, error)) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		r.silent = true
		ctx, cancel := context.WithTimeout(c.Context(), completionTimeout)
		defer cancel()
		c.SetContext(ctx)
		var found []string
		err := a.withAdmin(c, r, func(ctx context.Context, adm *kadm.Client) (err error) {
			found, err = names(ctx, adm)
			return err
		})
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeOne is completeWith for a command with one argument.
func (a *app) completeOne(r *remote, names func(context.Context, *kadm.Client) ([]string, error)) cobra.CompletionFunc {
	complete := a.completeWith(r, names)
	return func(c *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(c, args, toComplete)
	}
}

func topicNames(ctx context.Context, adm *kadm.Client) ([]string, error) {
	topics, err := adm.ListTopics(ctx)
	return topics.Names(), err
}

func groupNames(ctx context.Context, adm *kadm.Client) ([]string, error) {
	groups, err := adm.ListGroups(ctx)
	return groups.Groups(), err
}

func transactionNames(ctx context.Context, adm *kadm.Client) ([]string, error) {
	txns, err := adm.ListTransactions(ctx, nil, nil)
	return txns.TransactionalIDs(), err
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
