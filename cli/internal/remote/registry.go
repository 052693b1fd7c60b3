package remote

import (
	"errors"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/run/launch"
	"github.com/millrace/millrace/internal/schemas/registryclient"
)

// registryVariable names a registry for brokers, unless --registry or their profile does.
const registryVariable = "MILLRACE_REGISTRY"

// registryFlags names a schema registry other than the built-in one. It never gets the brokers' credentials.
type registryFlags struct {
	url, ca  string
	password PasswordFile
	pair     KeyPair
	secret   *renew.Value[string] // the password, kept for further clients: a pipe can be read only once
}

// AddRegistryFlags adds the flags that Registry obeys.
func (r *Cluster) AddRegistryFlags(c *cobra.Command) {
	f, g := c.Flags(), &r.registry
	g.password.Name = "registry-password-file"
	f.StringVar(&g.url, "registry", "", "URL of a schema registry, as https://[USER@]HOST:PORT (default: the profile's, or with brokers "+registryVariable+", or the built-in one)")
	f.StringVar(&g.password.Path, g.password.Name, "", "file with the password of the user in --registry")
	f.StringVar(&g.ca, "registry-ca", "", "PEM file with the CAs for the registry's certificate (default: the system's)")
	f.StringVar(&g.pair.Cert, "registry-cert", "", "PEM file with the certificate chain to present to the registry")
	f.StringVar(&g.pair.Key, "registry-key", "", "PEM file with the key of --registry-cert")
}

// Registry returns a client of the command's schema registry. That is the one that its flags, its profile or
// the environment name, or else the built-in one of cluster, which is the log in this process or a
// connection to the brokers. The client connects on demand and needs no closing.
//
// The built-in registry runs in this process, on the topic that the nodes serve too. So it needs no port,
// and whatever else listens on 8081 is never asked.
func (r *Cluster) Registry(cluster client.Cluster) (codec.Registry, error) {
	if named, err := r.NamedRegistry(); named != nil || err != nil {
		return named, err
	}
	return launch.RegistryOf(cluster, r.term.Logger()), nil
}

// NamedRegistry is Registry, but returns nil in place of the built-in one.
func (r *Cluster) NamedRegistry() (codec.Registry, error) {
	g, origin := r.registry, "--registry"
	if g.url == "" && r.Brokers != "" { // like MILLRACE_BROKERS, the variable does not divert a run on the built-in log
		g.url, origin = os.Getenv(registryVariable), registryVariable
	}
	if err := g.check(origin); err != nil || g.url == "" {
		return nil, err
	}
	o := registryclient.Options{URL: g.url, CA: g.ca, Cert: g.pair.Cert, Key: g.pair.Key, Logger: r.term.Logger()}
	if g.password.Path != "" && g.secret == nil {
		var err error
		if r.registry.secret, err = g.password.follow(nil, r.term.Logger()); err != nil {
			return nil, term.Usage(err)
		}
	}
	if r.registry.secret.Renewable() {
		o.PasswordFile = g.password.Path
	} else {
		o.Password = r.registry.secret.Get()
	}
	c, err := registryclient.New(o)
	if err != nil {
		return nil, term.Usage(err)
	}
	return c, nil
}

// check refuses flags that would have no effect.
func (g *registryFlags) check(origin string) error {
	hasTLS := g.ca != "" || g.pair != KeyPair{}
	if g.url == "" && !hasTLS && g.password.Path == "" {
		return nil
	}
	switch u, err := registryclient.ParseURL(g.url); {
	case g.url == "":
		return term.Usagef("--registry-password-file, --registry-ca, --registry-cert and --registry-key need --registry")
	case err != nil:
		return term.Usagef("%s: %w", origin, err)
	case hasTLS && u.Scheme != "https":
		return term.Usagef("--registry-ca, --registry-cert and --registry-key need a URL with https in %s", origin)
	case g.password.Path != "" && u.User == nil:
		return term.Usagef("--registry-password-file needs a user in %s: write https://USER@HOST:PORT", origin)
	case (g.pair.Cert == "") != (g.pair.Key == ""):
		return term.Usagef("--registry-cert and --registry-key must be used together")
	}
	return nil
}

// checkForProfile is check for flags that will be stored.
func (g *registryFlags) checkForProfile() error {
	if u, err := registryclient.ParseURL(g.url); err == nil {
		if _, ok := u.User.Password(); ok {
			return errors.New("--registry has a password, which a profile does not keep: put it in --registry-password-file")
		}
	}
	return g.check("--registry")
}

func isRegistryFlag(name string) bool { return strings.HasPrefix(name, "registry") }
