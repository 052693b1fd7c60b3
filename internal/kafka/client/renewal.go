package client

import (
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// renewal lists the failures of new connections that renewed credentials can end.
type renewal struct{ trust, login bool }

// classify makes such a failure ErrRetriable, and returns any other error as it is.
func (r renewal) classify(err error) error {
	if err == nil {
		return nil
	}
	switch _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); {
	case r.login && errors.Is(err, kerr.SaslAuthenticationFailed): // without its code, which is fatal
		return fmt.Errorf("%w; give both sides the same: %v (%w)", ErrAuthentication, err, ErrRetriable)
	case r.login && errors.Is(err, ErrCredentials), r.trust && untrusted:
		return fmt.Errorf("%w (%w)", err, ErrRetriable)
	}
	return err
}
