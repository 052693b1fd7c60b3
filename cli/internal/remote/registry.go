package remote

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/registryclient"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/registry"
)

// registryVariable names a registry for brokers, unless --registry or their profile does.
const registryVariable = "MILLRACE_REGISTRY"

// VersionFeature is the feature whose level decides what a cluster writes and serves. Only Millrace's brokers have it.
const VersionFeature = "millrace.version"

// registryFlags names a schema registry other than the built-in one. It never gets the brokers' credentials.
type registryFlags struct {
	url, ca  string
	password PasswordFile
	pair     KeyPair
	secret   string // the password, kept for further clients: a pipe can be read only once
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
	return registryOver(&builtInTransport{next: registry.New(cluster, r.term.Logger()).Transport(nil), cluster: cluster}), nil
}

// BuiltInRegistry returns a client of a registry in this process, with the ACLs of caller.
func BuiltInRegistry(of *registry.Registry, caller client.Cluster) codec.Registry {
	return registryOver(of.Transport(caller))
}

func registryOver(transport http.RoundTripper) codec.Registry {
	c, err := registryclient.New(registryclient.Options{URL: "http://built-in/", Transport: transport})
	if err != nil {
		panic(err) // the URL is valid, and there are no files
	}
	return c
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
	o := registryclient.Options{URL: g.url, CA: g.ca, Cert: g.pair.Cert, Key: g.pair.Key}
	if g.password.Path != "" && g.secret == "" {
		var err error
		if r.registry.secret, err = g.password.Read(nil); err != nil {
			return nil, term.Usage(err)
		}
	}
	o.Password = r.registry.secret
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

// builtInTransport explains why the brokers cannot serve as a registry.
type builtInTransport struct {
	next    http.RoundTripper
	cluster client.Cluster
	ours    atomic.Bool // the brokers are known to be Millrace's
}

func (t *builtInTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := t.checkBrokers(req.Context()); err != nil {
		return nil, err
	}
	resp, err := t.next.RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusForbidden {
		return nil, &codec.SetupError{
			Problem: fmt.Sprintf("without --registry the schemas come straight from the topic %s, and the ACLs do not allow that", registry.Topic),
			Fix: "add --registry https://USER@NODE:8081 with --registry-password-file, where each subject has the ACLs of its topic; " +
				"or, to read all schemas: millrace acl create --allow PRINCIPAL --operation read --topic " + registry.Topic,
		}
	}
	return resp, err
}

func (t *builtInTransport) checkBrokers(ctx context.Context) error {
	if t.ours.Load() {
		return nil
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "millrace", "unknown"
	resp, err := req.RequestWith(ctx, t.cluster)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(resp.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == VersionFeature }) {
		return &codec.SetupError{Problem: "the brokers are not Millrace's, so they have no built-in schema registry", Fix: "name theirs with --registry URL"}
	}
	t.ours.Store(true)
	return nil
}
