package remote

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/profile"
	"github.com/millrace/millrace/cli/internal/term"
)

// ProfileCommand returns the commands that manage profiles.
func ProfileCommand(t *term.Terminal) *cobra.Command {
	return term.Parent("profile", "Keep the connection flags of clusters under names",
		profileCreate(), profileUse(t), profileList(t), profileShow(), profileDelete())
}

// withProfiles returns a command's RunE. Its errors are usage errors, since nothing has been done.
func withProfiles(do func(c *cobra.Command, store profile.Store, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		store, err := profile.Open()
		if err == nil {
			err = do(c, store, args)
		}
		return term.Usage(err)
	}
}

func profileCreate() *cobra.Command {
	var r Cluster
	c := &cobra.Command{
		Use:   "create NAME --brokers HOST:PORT",
		Short: "Save a cluster's connection flags",
		Long: `Save --brokers and the TLS, SASL and registry flags under a name. The profile holds the absolute
paths of files, never a password or key. It applies once --profile or millrace profile use
selects it.`,
		Example: "  millrace profile create prod -b log.example.com:9093 --tls --user ada --password-file secret",
		Args:    term.ExactArgs("a name"),
		RunE: withProfiles(func(c *cobra.Command, store profile.Store, args []string) error {
			if _, err := seeds(r.Brokers); err != nil {
				return err
			}
			if _, err := r.Security.check(nil); err != nil {
				return err
			}
			if err := r.registry.checkForProfile(); err != nil {
				return err
			}
			p := profile.Profile{}
			for _, name := range profile.Flags {
				if flag := c.Flags().Lookup(name); flag.Changed {
					p[name] = flag.Value.String()
				}
			}
			if err := store.Create(args[0], p); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "created profile %s; select it with --profile %[1]s or millrace profile use %[1]s\n", args[0])
			return err
		}),
	}
	c.Flags().StringVarP(&r.Brokers, "brokers", "b", "", "the cluster's bootstrap brokers (host:port,...)")
	r.Security.AddFlags(c)
	r.AddRegistryFlags(c)
	return c
}

func profileUse(t *term.Terminal) *cobra.Command {
	return &cobra.Command{
		Use:   "use NAME",
		Short: "Make a profile, or none, the current one",
		Long: `Make a profile the current one; the name none returns to ` + DefaultListen + `. Commands use it
unless a flag, MILLRACE_BROKERS or MILLRACE_PROFILE chooses another cluster.
run, plan and lint ignore it: they need --profile.`,
		Args:              term.ExactArgs("a profile's name, or none"),
		ValidArgsFunction: completeProfiles,
		RunE: withProfiles(func(c *cobra.Command, store profile.Store, args []string) error {
			if err := store.Use(args[0]); err != nil {
				return err
			}
			if choice, err := profile.Choose(""); err != nil {
				t.Warn("notice", err.Error())
			} else if choice.Origin == profile.BrokersVariable || cmp.Or(choice.Name, profile.None) != args[0] {
				t.Warn("notice", "in this shell "+cmp.Or(choice.Origin, profile.NameVariable)+" takes precedence: unset the variable")
			}
			_, err := fmt.Fprintln(c.OutOrStdout(), "current profile:", args[0])
			return err
		}),
	}
}

// profileInfo is a profile as list and show print it with -o json.
type profileInfo struct {
	Name  string          `json:"name"`
	InUse bool            `json:"in_use"`
	File  string          `json:"file"`
	Flags profile.Profile `json:"flags"`
}

func describeProfile(store profile.Store, name string) (profileInfo, error) {
	choice, _ := profile.Choose("") // after an error no profile is in use
	p, err := store.Load(name)
	return profileInfo{name, name == choice.Name, store.Path(name), p}, err
}

func profileList(t *term.Terminal) *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "list",
		Short: "List the profiles and mark the one in use",
		Args:  term.NoArgs,
		RunE: withProfiles(func(c *cobra.Command, store profile.Store, _ []string) error {
			names, err := store.Names()
			if err != nil {
				return err
			}
			all, rows := []profileInfo{}, [][]string{{"PROFILE", "BROKERS", "USER", "IN USE"}}
			for _, name := range names {
				p, err := describeProfile(store, name)
				if err != nil {
					t.Warn("notice", err.Error())
					continue
				}
				inUse := "no"
				if p.InUse {
					inUse = "yes"
				}
				all, rows = append(all, p), append(rows, []string{name, p.Flags["brokers"], cmp.Or(p.Flags["user"], "-"), inUse})
			}
			return term.PrintList(c.OutOrStdout(), output, all, rows)
		}),
	}
	term.OutputFlag(c, &output)
	return c
}

func profileShow() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:               "show [NAME]",
		Short:             "Show the flags of a profile, by default the one in use",
		ValidArgsFunction: completeProfiles,
		RunE: withProfiles(func(c *cobra.Command, store profile.Store, args []string) error {
			if choice, _ := profile.Choose(""); len(args) == 0 && choice.Name != "" {
				args = []string{choice.Name}
			}
			if err := term.ExactArgs("a name, since no profile is in use")(c, args); err != nil {
				return err
			}
			p, err := describeProfile(store, args[0])
			if err != nil {
				return err
			}
			rows := [][]string{{"PROFILE", p.Name}, {"file", p.File}}
			for _, name := range profile.Flags {
				if value, ok := p.Flags[name]; ok {
					rows = append(rows, []string{"--" + name, value})
				}
			}
			return term.PrintList(c.OutOrStdout(), output, p, rows)
		}),
	}
	term.OutputFlag(c, &output)
	return c
}

func profileDelete() *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Short:             "Delete a profile, but not the files that it names",
		Args:              term.ExactArgs("a profile's name"),
		ValidArgsFunction: completeProfiles,
		RunE: withProfiles(func(c *cobra.Command, store profile.Store, args []string) error {
			if err := store.Delete(args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintln(c.OutOrStdout(), "deleted profile", args[0])
			return err
		}),
	}
}

func completeProfiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	store, err := profile.Open()
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	names, _ := store.Names()
	return names, cobra.ShellCompDirectiveNoFileComp
}
