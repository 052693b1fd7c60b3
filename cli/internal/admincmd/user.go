package admincmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
)

type userCommands struct {
	term   *term.Terminal
	remote *remote.Cluster
}

// User returns the commands that manage users and their passwords.
func User(t *term.Terminal) *cobra.Command {
	k := userCommands{t, remote.New(t)}
	return k.remote.Parent("user", "Manage users and their passwords",
		k.create(), k.password(), k.list(), k.delete())
}

// scramIterations is the maximum that brokers accept. Setting a password pays the cost once;
// an attacker pays it for every guess.
const scramIterations = 16384

// newPassword holds the flags of user create and user password.
type newPassword struct {
	file       remote.PasswordFile
	mechanisms []string
	create     bool // of user password: the user need not exist
}

func (n *newPassword) flags(c *cobra.Command) {
	n.file.Name = "new-password-file"
	c.Flags().StringVar(&n.file.Path, n.file.Name, "", "file with the user's password, - for standard input (default: a random one, which is printed)")
	c.Flags().StringSliceVar(&n.mechanisms, "mechanism", []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}, "SCRAM mechanisms to create credentials for; PLAIN works with either")
	term.CompleteFlag(c, "mechanism", cobra.FixedCompletions([]string{"SCRAM-SHA-256", "SCRAM-SHA-512"}, cobra.ShellCompDirectiveNoFileComp))
}

// password returns the new password and whether it was generated.
func (n *newPassword) password(t *term.Terminal) (password string, generated bool, err error) {
	if n.file.Path == "" {
		return rand.Text(), true, nil
	}
	remote.WarnExposed(t, n.file.Path)
	password, err = n.file.Read(t.In)
	return password, false, term.Usage(err)
}

func parseMechanism(name string) (kadm.ScramMechanism, error) {
	switch strings.ToUpper(name) {
	case "SCRAM-SHA-256":
		return kadm.ScramSha256, nil
	case "SCRAM-SHA-512":
		return kadm.ScramSha512, nil
	}
	return 0, term.Usagef("--mechanism %q: use SCRAM-SHA-256 or SCRAM-SHA-512", name)
}

// setPassword sets a user's password. It fails unless the user's existence matches exists, or n.create is set.
func (k userCommands) setPassword(c *cobra.Command, n *newPassword, name string, exists bool) error {
	var upserts []kadm.UpsertSCRAM
	password, generated, err := n.password(k.term)
	for _, text := range n.mechanisms {
		m, merr := parseMechanism(text)
		err = errors.Join(err, merr)
		upserts = append(upserts, kadm.UpsertSCRAM{User: name, Mechanism: m, Iterations: scramIterations, Password: password})
	}
	if err != nil {
		return err
	}
	return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
		users, err := adm.DescribeUserSCRAMs(ctx)
		if err != nil {
			return err
		}
		_, found := users[name]
		if found && !exists {
			return fmt.Errorf("user %s already exists (millrace user password changes the password)", name)
		} else if !found && exists && !n.create {
			return fmt.Errorf("unknown user %s (see millrace user create)", name)
		}
		if err := alterUsers(ctx, adm, nil, upserts); err != nil {
			return err
		}
		done := "created user"
		if found {
			done = "set the password of user"
		}
		fmt.Fprintf(c.OutOrStdout(), "%s %s\n", done, name)
		if generated {
			fmt.Fprintf(c.OutOrStdout(), "password %s\n", password)
		}
		return nil
	})
}

// alterUsers makes one request for each mechanism: Apache Kafka refuses a request that
// names a user twice (KIP-554).
func alterUsers(ctx context.Context, adm *kadm.Client, deletes []kadm.DeleteSCRAM, upserts []kadm.UpsertSCRAM) error {
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		remove := slices.DeleteFunc(slices.Clone(deletes), func(d kadm.DeleteSCRAM) bool { return d.Mechanism != m })
		set := slices.DeleteFunc(slices.Clone(upserts), func(u kadm.UpsertSCRAM) bool { return u.Mechanism != m })
		if len(remove)+len(set) == 0 {
			continue
		}
		altered, err := adm.AlterUserSCRAMs(ctx, remove, set)
		if err != nil {
			return fmt.Errorf("%v: %w", m, err)
		}
		var errs []error
		for _, x := range altered.Sorted() {
			if x.Err != nil {
				errs = append(errs, fmt.Errorf("user %s, %v: %w", x.User, m, clusterctl.WithMessage(x.Err, x.ErrMessage)))
			}
		}
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

func (k userCommands) create() *cobra.Command {
	var n newPassword
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a user",
		Long:  "Create a user. If the nodes run with --authorize, grant access with millrace acl create.",
		Args:  term.ExactArgs("a user name"),
		RunE:  func(c *cobra.Command, args []string) error { return k.setPassword(c, &n, args[0], false) },
	}
	n.flags(c)
	return c
}

func (k userCommands) password() *cobra.Command {
	var n newPassword
	c := &cobra.Command{
		Use:   "password NAME",
		Short: "Set a user's password",
		Args:  term.ExactArgs("a user name"),
		RunE:  func(c *cobra.Command, args []string) error { return k.setPassword(c, &n, args[0], true) },
	}
	n.flags(c)
	c.Flags().BoolVar(&n.create, "create", false, "create the user if it does not exist, so that a script can be repeated")
	c.ValidArgsFunction = k.remote.CompleteWith(userNames)
	return c
}

func (k userCommands) list() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "list",
		Short: "List users",
		Args:  term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return k.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
				v, err := logview.Open(ctx, conn.Cluster(), logview.Options{})
				if err != nil {
					return err
				}
				users, err := v.Users(ctx)
				if err != nil {
					return err
				}
				rows := [][]string{{"USER", "MECHANISMS"}}
				for _, u := range users {
					rows = append(rows, []string{u.User, strings.Join(u.Mechanisms, ", ")})
				}
				return term.PrintList(c.OutOrStdout(), output, users, rows)
			})
		},
	}
	term.OutputFlag(c, &output)
	return c
}

func (k userCommands) delete() *cobra.Command {
	c := &cobra.Command{
		Use:   "delete NAME...",
		Short: "Delete users and close their connections",
		Args:  term.SomeArgs("a user name"),
		RunE: func(c *cobra.Command, args []string) error {
			return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
				users, err := adm.DescribeUserSCRAMs(ctx)
				if err != nil {
					return err
				}
				var deletes []kadm.DeleteSCRAM
				var errs []error
				for _, name := range args {
					u, found := users[name]
					if !found {
						errs = append(errs, fmt.Errorf("unknown user %s", name))
					}
					for _, m := range u.CredInfos {
						deletes = append(deletes, kadm.DeleteSCRAM{User: name, Mechanism: m.Mechanism})
					}
				}
				if err := errors.Join(errs...); err != nil {
					return err
				}
				if err := alterUsers(ctx, adm, deletes, nil); err != nil {
					return err
				}
				_, err = fmt.Fprintf(c.OutOrStdout(), "deleted %s\n", strings.Join(args, ", "))
				return err
			})
		},
	}
	c.ValidArgsFunction = k.remote.CompleteWith(userNames)
	return c
}

func userNames(ctx context.Context, adm *kadm.Client) ([]string, error) {
	users, err := adm.DescribeUserSCRAMs(ctx)
	return sortedKeys(users), err
}
