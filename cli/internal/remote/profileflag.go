package remote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/profile"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/text/shell"
)

func (r *Cluster) profileFlag(c *cobra.Command, usage string) {
	c.Flags().StringVar(&r.Profile, "profile", "", usage)
	term.CompleteFlag(c, "profile", completeProfiles)
}

// AddExplicitProfileFlag adds --profile to a command whose default is the built-in log. Such a command
// ignores the environment and the current profile: trying a pipeline must not write to whichever
// cluster the shell last looked at. Add it last, so that other flags' checks see the profile's values.
func (r *Cluster) AddExplicitProfileFlag(c *cobra.Command) {
	r.profileFlag(c, "use this profile's brokers instead of the built-in log; the current profile and the environment do not apply")
	term.CheckFirst(c, func(c *cobra.Command) error {
		if c.Flags().Changed("profile") && r.Profile != profile.None {
			return r.resolve(c.Flags())
		}
		return nil
	})
}

// Named reports whether the command line, the environment or the current profile names brokers.
func (r *Cluster) Named(flags *pflag.FlagSet) bool {
	if flags.Changed("brokers") || flags.Changed("profile") && r.Profile != profile.None {
		return true
	}
	choice, err := profile.Choose(r.Profile)
	return err != nil || choice.Origin != "" // connecting reports the error
}

// resolve sets the connection flags that the command line omits, from the environment or a profile.
func (r *Cluster) resolve(flags *pflag.FlagSet) error {
	if flags.Changed("profile") && r.Profile == "" { // --profile "$UNSET" must not mean the current one
		return term.Usagef("--profile is empty: name a profile, or %s", profile.None)
	}
	addressed := flags.Changed("brokers")
	if addressed && (r.Profile == "" || r.Profile == profile.None) {
		return nil
	}
	choice, err := profile.Choose(r.Profile)
	switch {
	case err != nil:
		return term.Usage(err)
	case addressed:
		if err := checkOwnBrokers(choice, r.Brokers); err != nil {
			return err
		}
	default:
		r.origin = choice.Origin
	}
	if flags.Changed("user") && r.Security.user != choice.Flags["user"] {
		delete(choice.Flags, "password-file") // it is another user's
	}
	// The profile's registry credentials go to no other registry.
	ownRegistry := flags.Lookup("registry") != nil && (!flags.Changed("registry") || r.registry.url == choice.Flags["registry"])
	for name, value := range choice.Flags {
		if flags.Changed(name) || isRegistryFlag(name) && !ownRegistry {
			continue
		}
		if err := flags.Set(name, value); err != nil {
			return term.Usagef("%s: %w", choice.Origin, err)
		}
	}
	return nil
}

// ConnectOther connects to a second cluster, by its brokers, its profile or both. It shares only r's timeout, so
// that no credentials of one cluster go to the other.
func (r *Cluster) ConnectOther(ctx context.Context, brokers, profileName string) (*client.Connection, error) {
	other, c := New(r.term), &cobra.Command{}
	other.AddFlags(c)
	other.Timeout, other.Profile = r.Timeout, profileName
	if brokers != "" {
		_ = c.Flags().Set("brokers", brokers) // any string is valid
	}
	if err := other.resolve(c.Flags()); err != nil {
		return nil, err
	}
	WarnExposed(r.term, other.Secrets()...)
	return other.Connect(ctx)
}

// checkOwnBrokers keeps a profile's credentials from going to brokers that it does not name.
func checkOwnBrokers(choice profile.Choice, brokers string) error {
	own, ownErr := seeds(choice.Flags["brokers"])
	given, err := seeds(brokers)
	if err := errors.Join(ownErr, err); err != nil {
		return err
	}
	for _, broker := range given {
		if !slices.Contains(own, broker) {
			return term.Usagef("%s is not a broker of profile %s, whose credentials go only to %s: leave out --brokers or --profile",
				broker, choice.Name, choice.Flags["brokers"])
		}
	}
	return nil
}

// withOrigin adds the source of the brokers' address to err, unless the user typed the address.
func (r *Cluster) withOrigin(err error) error {
	if err == nil || r.origin == "" {
		return err
	}
	return fmt.Errorf("%w; the address comes from %s", err, r.origin)
}

// WarnOtherCluster warns, before a run on the built-in log, that produce and consume would go elsewhere.
func (r *Cluster) WarnOtherCluster() {
	if r.Brokers == "" && r.registry.url == "" && os.Getenv(registryVariable) != "" {
		r.term.Warn("notice", "this run uses the built-in schema registry, while commands such as produce use "+registryVariable+"; to use that one, add --registry")
	}
	if r.Brokers != "" || r.Profile == profile.None {
		return
	}
	choice, err := profile.Choose("")
	if err != nil || choice.Origin == "" {
		return
	}
	flag := "--profile " + choice.Name
	if choice.Name == "" {
		flag = "--brokers " + shell.Quote(choice.Flags["brokers"])
	}
	r.term.Warn("notice", fmt.Sprintf("this run uses the built-in log, while commands such as produce use %s; to run there, add %s", choice.Origin, flag))
}
