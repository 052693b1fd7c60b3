package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Mechanisms lists the valid values of Security.Mechanism.
var Mechanisms = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}

// DefaultMechanism is used for a user without a mechanism. It never sends the password.
const DefaultMechanism = "SCRAM-SHA-512"

// Security configures encryption and authentication. The zero value is anonymous plaintext.
type Security struct {
	// TLS enables encryption; nil means plaintext. An empty ServerName means each
	// broker's host. Its certificates are used for mutual TLS.
	TLS *tls.Config
	// Mechanism is one of Mechanisms, ignoring case. "" means DefaultMechanism if User is
	// set, and no SASL otherwise.
	Mechanism string
	// User and Password are the SASL credentials. Neither appears in errors.
	User, Password string
	// SASL, if not nil, authenticates instead of the three fields above. franz-go's packages
	// sasl/oauth and sasl/aws provide OAUTHBEARER and AWS_MSK_IAM.
	SASL sasl.Mechanism
}

// options returns the kgo options that authenticate, with the password of current. TLS is the dialer's job.
func (s *Security) options(current func() Security) ([]kgo.Opt, error) {
	if s.SASL != nil {
		return []kgo.Opt{kgo.SASL(ownMechanism{s.SASL})}, nil
	}
	if s.User == "" {
		if s.Mechanism != "" || s.Password != "" {
			return nil, errors.New("a SASL mechanism or a password is given, but no user")
		}
		return nil, nil
	}
	m, err := s.mechanism(current)
	if err != nil {
		return nil, err
	}
	return []kgo.Opt{kgo.SASL(m)}, nil
}

func (s *Security) mechanism(current func() Security) (sasl.Mechanism, error) {
	if s.Password == "" {
		return nil, errors.New("a user is given, but no password")
	}
	plainAuth := func(context.Context) (plain.Auth, error) {
		return plain.Auth{User: s.User, Pass: current().Password}, nil
	}
	scramAuth := func(context.Context) (scram.Auth, error) {
		return scram.Auth{User: s.User, Pass: current().Password}, nil
	}
	switch strings.ToUpper(s.Mechanism) {
	case "PLAIN":
		return plain.Plain(plainAuth), nil
	case "SCRAM-SHA-256":
		return scram.Sha256(scramAuth), nil
	case "SCRAM-SHA-512", "":
		return scram.Sha512(scramAuth), nil
	}
	return nil, fmt.Errorf("SASL mechanism %q is not known: use one of %s", s.Mechanism, strings.Join(Mechanisms, ", "))
}

// ownMechanism tells a failure to get credentials from one of the network.
type ownMechanism struct{ sasl.Mechanism }

func (m ownMechanism) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	session, first, err := m.Mechanism.Authenticate(ctx, host)
	if err != nil {
		err = fmt.Errorf("%w for %s: %w", ErrCredentials, m.Name(), err)
	}
	return session, first, err
}
