package admincmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

type clusterCommands struct {
	term   *term.Terminal
	remote *remote.Cluster
}

// Cluster returns the commands that describe and change a cluster's nodes and replicas.
// offline are those that work on a data directory.
func Cluster(t *term.Terminal, offline ...*cobra.Command) *cobra.Command {
	k := clusterCommands{t, remote.New(t)}
	online := []*cobra.Command{k.info(), k.invite(), k.wait(), k.rebalance(), k.retire(), k.elect(), k.finalize(), k.rotateCA(), k.claimTier(), k.importFrom()}
	for _, c := range online {
		k.remote.AddFlags(c)
	}
	return term.Parent("cluster", "Describe, grow, shrink, upgrade, repair, restore and import a cluster", append(online, offline...)...)
}

// connect connects, runs do and disconnects.
func (k clusterCommands) connect(c *cobra.Command, do func(context.Context, *clusterctl.Client) error) error {
	return k.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
		return do(ctx, clusterctl.New(conn))
	})
}

// change is connect for a command that needs a controller. It passes the cluster's status.
func (k clusterCommands) change(c *cobra.Command, do func(context.Context, *clusterctl.Client, *clusterapi.Status) error) error {
	remote.RequiresACL(c, "alter", "cluster")
	return k.connect(c, func(ctx context.Context, ctl *clusterctl.Client) error {
		status, err := ctl.Prepare(ctx)
		if err != nil {
			return err
		}
		return do(ctx, ctl, status)
	})
}

func (k clusterCommands) invite() *cobra.Command {
	var ask term.Consent
	c := &cobra.Command{
		Use:   "invite",
		Short: "Print an invitation that lets one node join",
		Long: `Print an invitation for millrace server --join. It admits one node, within one hour. Keep it
secret until then: a node can read and change everything in the cluster.

If an older version created the data directory, the command first asks to raise its feature level.`,
		Example: `  millrace server --data DIR --node-listen b.example:9190 --join "$(millrace cluster invite)"`,
		Args:    term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return k.change(c, func(ctx context.Context, ctl *clusterctl.Client, s *clusterapi.Status) error {
				if self := s.Node(s.From); self == nil || self.Address == "" {
					return errors.New("the node does not listen for other nodes: restart it with --node-listen HOST:PORT")
				}
				if s.NeedsLevel > 0 {
					if err := ask.Confirm(c, "A cluster needs a higher feature level.\n"+finalizeQuestion(s.NeedsLevel)); err != nil {
						return err
					}
					if err := ctl.Finalize(ctx, clusterapi.VersionFeature, s.NeedsLevel, false); err != nil {
						return err
					}
				}
				invitation, err := ctl.Invite(ctx)
				if err == nil {
					_, err = fmt.Fprintln(c.OutOrStdout(), invitation)
				}
				return err
			})
		},
	}
	ask.AddFlag(c)
	return c
}

func (k clusterCommands) finalize() *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use:   "finalize [LEVEL]",
		Short: "Raise the cluster's feature level after upgrading every node",
		Long: `Raise millrace.version, the level that decides which record versions and API
ranges the cluster uses. Every node must support the new level, and it cannot be
lowered again. Without LEVEL, the command offers the latest that the node supports.
millrace cluster info shows the current level.`,
	}
	var ask term.Consent
	c.RunE = func(c *cobra.Command, args []string) error {
		level, err := parseLevel(c, args)
		if err != nil {
			return err
		}
		return k.connect(c, func(ctx context.Context, ctl *clusterctl.Client) error {
			if level == 0 {
				ask.Given = ask.Given || dryRun
				if level, err = offerLatestLevel(ctx, c, ctl, &ask); err != nil {
					return err
				}
			}
			err := ctl.Finalize(ctx, clusterapi.VersionFeature, level, dryRun)
			if errors.Is(err, kerr.InvalidUpdateVersion) {
				return fmt.Errorf("%w; a level can only rise, and only once every node runs a version that supports it", err)
			} else if err != nil {
				return err
			}
			verb := "is"
			if dryRun {
				verb = "can be"
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s %d %s finalized\n", clusterapi.VersionFeature, level, verb)
			return err
		})
	}
	remote.RequiresACL(c, "alter", "cluster")
	ask.AddFlag(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only check that every node supports the level")
	return c
}

// parseLevel returns the level that args name, or 0 if there are none.
func parseLevel(c *cobra.Command, args []string) (int16, error) {
	if len(args) == 0 {
		return 0, nil
	}
	level, err := strconv.ParseInt(args[0], 10, 16)
	if err != nil || level < 1 {
		return 0, term.Usagef("%q is not a level: use a positive integer", args[0])
	}
	return int16(level), term.ExactArgs("a level")(c, args)
}

// offerLatestLevel returns the highest level that the node supports, if the user agrees to it.
func offerLatestLevel(ctx context.Context, c *cobra.Command, ctl *clusterctl.Client, ask *term.Consent) (int16, error) {
	features, err := describeFeatures(ctx, ctl)
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(features, func(f featureInfo) bool { return f.Name == clusterapi.VersionFeature })
	if i < 0 {
		return 0, clusterctl.ErrNoStatus
	}
	latest := features[i].Supported[1]
	if latest == features[i].Finalized {
		_, err := fmt.Fprintf(c.ErrOrStderr(), "millrace: nothing to raise: the node that answered supports no level above %d; for a higher one, upgrade every node first\n", latest)
		return latest, err
	}
	return latest, ask.Confirm(c, finalizeQuestion(latest))
}

func finalizeQuestion(level int16) string {
	return fmt.Sprintf("Finalize %s %d? Older versions of millrace can then no longer open the data.", clusterapi.VersionFeature, level)
}
