package admincmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

func (k clusterCommands) rotateCA() *cobra.Command {
	return &cobra.Command{
		Use:   "rotate-ca",
		Short: "Replace the authority and the keys with which nodes trust each other",
		Long: `Replace the cluster's built-in certificate authority, and every node's key and certificate, while
clients continue. The nodes first trust both authorities, then get new certificates, then drop the
old authority. The keys in older backups and on retired disks then admit nobody, and unused
invitations are void.

Every node must run: start or retire one that is down. If the command or a node is interrupted,
the cluster keeps working; run the command again.`,
		Args: term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return k.change(c, func(ctx context.Context, ctl *clusterctl.Client, s *clusterapi.Status) error {
				if len(s.RetiredVoters) > 0 {
					return fmt.Errorf("the metadata quorum still counts on the retired node %d: run millrace cluster wait first", s.RetiredVoters[0])
				}
				done, err := ctl.RotateAuthority(ctx)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(c.OutOrStdout(), "all nodes trust only the new authority, SHA-256 %s\n"+
					"An old disk may also hold the nodes' secret, passwords and TLS keys: see \"Rotating the authority\" in docs/guide/security.md\n", term.Printable(done.Fingerprint))
				return err
			})
		},
	}
}
