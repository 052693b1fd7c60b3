package log

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sasl"
)

// ErrInvalidCredentials is returned by Authenticate for an unknown user or a wrong password.
var ErrInvalidCredentials = sasl.ErrInvalidCredentials

// HasUser reports whether the named user has a credential.
func (n *Node) HasUser(name string) bool { return n.meta.Image().HasUser(name) }

// hasUsers reports whether any user has a credential.
func (n *Node) hasUsers() bool {
	for range n.meta.Image().ScramCredentials() {
		return true
	}
	return false
}

// AddUser creates a user with a password for every mechanism. If the user exists, it
// changes nothing and returns false.
//
// It bootstraps a cluster's first user and is not authorized, since its caller controls the
// node anyway. Create later users with AlterUserScramCredentials requests.
func (n *Node) AddUser(ctx context.Context, name, password string) (added bool, err error) {
	if err := sasl.CheckUser(name); err != nil {
		return false, fmt.Errorf("add user %q: %w", name, err)
	}
	if n.meta.Image().HasUser(name) {
		return false, nil
	}
	var records []meta.Record
	for _, m := range []sasl.Mechanism{sasl.ScramSHA256, sasl.ScramSHA512} {
		c, err := sasl.NewCredential(m, password, 0)
		if err != nil {
			return false, fmt.Errorf("add user %q: %w", name, err)
		}
		records = append(records, &meta.ScramCredential{User: name, Mechanism: m, Credential: c})
	}
	if err := n.meta.Propose(ctx, records...); err != nil {
		return false, fmt.Errorf("add user %q: %w", name, err)
	}
	return true, nil
}

// Authenticate checks a password that a client at the IP address host has sent by another
// protocol than Kafka's. Failures are logged, delayed and throttled together with those of SASL.
// exists reports false once the user is deleted, even if the name is used again.
func (n *Node) Authenticate(ctx context.Context, user, password, host string) (exists func() bool, err error) {
	return n.broker.Authenticate(ctx, user, password, host)
}
