package nodecmd

import (
	"context"
	"log/slog"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
)

// firstUser is the bootstrap user, created at startup if missing, who can then create others.
type firstUser struct {
	name     string
	password remote.PasswordFile
}

func (u *firstUser) flags(c *cobra.Command) {
	u.password.Name = "first-user-password-file"
	c.Flags().StringVar(&u.name, "first-user", "", "user to create at startup if missing; a super user with --authorize")
	u.password.AddFlag(c, "--first-user (read only when creating the user)")
}

// userStore is the part of a log.Node that holds users.
type userStore interface {
	HasUser(name string) bool
	AddUser(ctx context.Context, name, password string) (bool, error)
}

// add creates the user. It runs before the node accepts connections.
func (u *firstUser) add(ctx context.Context, n userStore, logger *slog.Logger) error {
	if u.name == "" || n.HasUser(u.name) {
		return nil
	}
	password, err := u.password.Read(nil)
	if err != nil {
		return term.Usage(err)
	}
	if _, err := n.AddUser(ctx, u.name, password); kerr.IsRetriable(err) {
		return err // the quorum's trouble, so a restart can help
	} else if err != nil {
		return term.Usage(err)
	}
	logger.Info("created the first user", "user", u.name)
	return nil
}
