package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/internal/text/style"
)

// WithAdmin connects, runs do with an admin client and disconnects.
func (r *Cluster) WithAdmin(c *cobra.Command, do func(context.Context, *kadm.Client) error) error {
	return r.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
		return do(ctx, conn.Admin())
	})
}

// WithClient connects, runs do with a client for records and topics and disconnects.
func (r *Cluster) WithClient(c *cobra.Command, do func(context.Context, *client.Client) error) error {
	return r.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
		return do(ctx, client.New(conn.Cluster(), client.Options{Logger: r.term.Logger()}))
	})
}

// WithConnection connects, runs do and disconnects.
func (r *Cluster) WithConnection(c *cobra.Command, do func(context.Context, *client.Connection) error) error {
	if err := r.resolve(c.Flags()); err != nil {
		return err
	}
	if r.origin != "" && r.Profile == "" && !r.silent && r.term.ErrIsTerminal { // the command line does not show it
		style.Fprint(r.term.Errors(), style.Faint("millrace: using "+r.Brokers+" from "+r.origin), "\n")
	}
	r.term.SetGrace(term.StopGrace)
	conn, err := r.Connect(c.Context())
	if !r.silent {
		WarnExposed(r.term, r.Secrets()...)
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

// completionTimeout bounds broker requests during shell completion.
const completionTimeout = 2 * time.Second

// CompleteWith completes from the result of names, or offers nothing if the brokers are slow.
func (r *Cluster) CompleteWith(names func(context.Context, *kadm.Client) ([]string, error)) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		r.silent = true
		ctx, cancel := context.WithTimeout(c.Context(), completionTimeout)
		defer cancel()
		c.SetContext(ctx)
		var found []string
		err := r.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) (err error) {
			found, err = names(ctx, adm)
			return err
		})
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteOne is CompleteWith for a command with one argument.
func (r *Cluster) CompleteOne(names func(context.Context, *kadm.Client) ([]string, error)) cobra.CompletionFunc {
	complete := r.CompleteWith(names)
	return func(c *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(c, args, toComplete)
	}
}

// TopicNames lists the topics, for completion.
func TopicNames(ctx context.Context, adm *kadm.Client) ([]string, error) {
	topics, err := adm.ListTopics(ctx)
	return topics.Names(), err
}

// firstShard reduces the error of a sharded request to the first shard's.
func firstShard(err error) error {
	shards, ok := errors.AsType[*kadm.ShardErrors](err)
	if !ok || len(shards.Errs) == 0 {
		return err
	}
	switch first := shards.Errs[0]; {
	case errors.Is(first.Err, kerr.LeaderNotAvailable):
		return clusterctl.WithMessage(first.Err, "a partition has no leader: millrace cluster info shows which")
	case shards.AllFailed || first.Broker.NodeID < 0:
		return fmt.Errorf("%s: %w", shards.Name, first.Err)
	default:
		return fmt.Errorf("%s at broker %d: %w (see millrace cluster info)", shards.Name, first.Broker.NodeID, first.Err)
	}
}

// RequiresACL records the operation and resource type (topic, group or cluster) that a command
// needs on its arguments. A broker's error names at most the resource type; with this record the
// command can print the exact acl create line.
func RequiresACL(c *cobra.Command, operation, resource string) {
	c.Annotations = map[string]string{"operation": operation, "resource": resource}
}

// explainDenied adds to an authorization error the command that grants access.
func (r *Cluster) explainDenied(c *cobra.Command, err error) error {
	denied := false
	for _, code := range []error{kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed} {
		denied = denied || errors.Is(err, code)
	}
	if !denied {
		return err
	}
	operation, resource := c.Annotations["operation"], c.Annotations["resource"]
	if operation == "" {
		return fmt.Errorf("%w (an administrator can grant access with millrace acl create)", err)
	}
	if at := (*client.BrokerError)(nil); errors.As(err, &at) && strings.HasPrefix(at.Op, "create topic") {
		operation = "create"
	}
	principal := cmp.Or(r.Security.Principal(), "User:NAME")
	create := "millrace acl create --allow " + shell.Quote(principal) + " --operation " + operation
	names := c.Flags().Args()
	if resource == "cluster" {
		create, names = create+" --cluster", nil
	}
	for _, name := range names {
		if c.Name() == "trim" { // TOPIC:PARTITION,...
			name, _, _ = strings.Cut(name, ":")
		}
		create += " --" + resource + " " + shell.Quote(name)
	}
	if share := c.Flags().Lookup("share"); share != nil && share.Changed && share.Value.Type() == "string" {
		create += " --group " + shell.Quote(share.Value.String())
	}
	return fmt.Errorf("%w; an administrator can grant access with\n  %s", err, create)
}
