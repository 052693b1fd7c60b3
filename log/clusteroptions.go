package log

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/log/internal/meta"
)

// The bounds of a secret. The lower one rules out guessing, the upper one a file such as /dev/zero.
const minSecretBytes, maxSecretBytes = 32, 4096

// ClusterOptions makes a node part of a cluster; see docs/guide/cluster.md. With the zero value, a
// member restarts at its last address, and any other node runs alone and opens no further port.
type ClusterOptions struct {
	// Listen is the host:port of the listener for other nodes, which always uses mutual TLS.
	// From its first Node.Invite or its join on, a node remembers Listen and Advertised.
	Listen string
	// Advertised is the host:port at which other nodes reach that listener. "" means Listen,
	// with the machine's name in place of a wildcard host.
	Advertised string
	// Join is an invitation from Node.Invite. It needs Listen and an empty data directory, and
	// is ignored once the directory is a member of that cluster.
	Join string
	// Seeds are the node addresses of two or more nodes, the same list on all. An empty node joins
	// their cluster, and replaces the dead member that had its address. A new cluster forms only
	// when every seed is empty. Seeds need Listen and SecretFile, and override Join.
	Seeds []string
	// SecretFile holds at least 32 random characters, the same on all nodes. Whoever has them can
	// join, and so read and change all data.
	SecretFile string
	// NeverFound makes Open fail with ErrNotMember rather than start a node outside any cluster.
	NeverFound bool
	// Rack is Kafka's broker.rack: a partition's replicas are spread over racks.
	Rack string
	// CertFile, KeyFile and CAFile are PEM files that replace the cluster's own certificates,
	// on all nodes or on none. They are reloaded when they change. The certificate must name
	// the advertised host, and the CA must issue certificates to nobody but the nodes.
	CertFile, KeyFile, CAFile string
	// Waiting, if not nil, is told what Open is waiting for, such as a majority of the voters.
	// It may be called many times, from any goroutine, and must not block.
	Waiting func(reason string)

	// dial and timeout are as in peer.Options, now and retryFor as in join.Options. Tests set them.
	dial     func(ctx context.Context, node int32, address string) (net.Conn, error)
	timeout  time.Duration
	now      func() time.Time
	retryFor time.Duration
	timing   meta.Timing
	maxLag   time.Duration // see replica.Options
}

func (o *ClusterOptions) setDefaults() {
	if o.Waiting == nil {
		o.Waiting = func(string) {}
	}
	if o.now == nil {
		o.now = time.Now
	}
}

// check reports all invalid options at once.
func (o *ClusterOptions) check() error {
	var faults []error
	if _, _, err := net.SplitHostPort(o.Listen); o.Listen != "" && err != nil {
		faults = append(faults, fmt.Errorf("the node listener's address %q is not host:port: write one such as a.example:9190", o.Listen))
	}
	if o.Advertised != "" {
		if host, _, err := splitAdvertised(o.Advertised); err != nil {
			faults = append(faults, fmt.Errorf("the node listener's %w", err))
		} else if net.ParseIP(host).IsUnspecified() {
			faults = append(faults, fmt.Errorf("other nodes cannot connect to %s: advertise this machine's name or IP address", o.Advertised))
		}
	}
	if (o.CertFile == "") != (o.KeyFile == "") || (o.CertFile == "") != (o.CAFile == "") {
		faults = append(faults, errors.New("your own node certificates need all of --node-tls-cert, --node-tls-key and --node-tls-ca"))
	}
	return errors.Join(append(faults, o.checkSeeds()...)...)
}

func (o *ClusterOptions) checkSeeds() (faults []error) {
	for _, seed := range o.Seeds {
		if host, _, err := splitAdvertised(seed); err != nil || net.ParseIP(host).IsUnspecified() {
			faults = append(faults, fmt.Errorf("the seed %q is not an address that other nodes can connect to: write one such as a.example:9190", seed))
		}
	}
	switch distinct := len(slices.Compact(slices.Sorted(slices.Values(o.Seeds)))); {
	case distinct == 0 && o.SecretFile != "":
		faults = append(faults, errors.New("--node-secret-file needs --seeds"))
	case distinct == 1:
		faults = append(faults, errors.New("a single seed would found another cluster if it lost its disk: give --seeds the addresses of several nodes, normally three"))
	case distinct > 1 && (o.Listen == "" || o.SecretFile == ""):
		faults = append(faults, errors.New("--seeds needs --node-listen and --node-secret-file"))
	}
	return faults
}

// followSecret returns nil without a SecretFile.
func (o *ClusterOptions) followSecret(logger *slog.Logger) (*renew.Value[[]byte], error) {
	if o.SecretFile == "" {
		return nil, nil
	}
	return renew.New(o.SecretFile, logger, o.readSecret)
}

// readSecret returns the text of SecretFile without surrounding white space.
func (o *ClusterOptions) readSecret(in *renew.Inputs) ([]byte, error) {
	text, err := in.File(o.SecretFile, maxSecretBytes)
	if err != nil {
		return nil, fmt.Errorf("--node-secret-file: %w", err)
	}
	secret := bytes.TrimSpace(text)
	if len(secret) < minSecretBytes || len(text) > maxSecretBytes {
		return nil, fmt.Errorf("--node-secret-file %s must hold %d to %d random characters: write it with \"head -c 24 /dev/urandom | base64\", and copy it to all nodes",
			o.SecretFile, minSecretBytes, maxSecretBytes)
	}
	return secret, nil
}
