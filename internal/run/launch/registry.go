package launch

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/internal/schemas/registryclient"
)

// RegistryOf returns the built-in schema registry of a cluster, which is read straight from its topic.
func RegistryOf(cluster client.Cluster, logger *slog.Logger) codec.Registry {
	return registryOver(&builtInTransport{next: registry.New(cluster, logger).Transport(nil), client: client.New(cluster, client.Options{Logger: logger})})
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

// builtInTransport explains why the brokers cannot serve as a registry.
type builtInTransport struct {
	next   http.RoundTripper
	client *client.Client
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
	ours, err := t.client.IsMillrace(ctx)
	if err == nil && !ours {
		return &codec.SetupError{Problem: "the brokers are not Millrace's, so they have no built-in schema registry", Fix: "name theirs with --registry URL"}
	}
	return err
}
