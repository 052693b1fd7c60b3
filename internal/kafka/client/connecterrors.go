package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/storage/errno"
)

// Reasons why Connect cannot use a reachable broker, for errors.Is. Each has its own remedy.
var (
	// ErrAuthentication: the broker rejected the user name or password.
	ErrAuthentication = errors.New("the broker refuses the user or the password")
	// ErrCredentials: Security.SASL failed before it sent anything.
	ErrCredentials = errors.New("no credentials")
	// ErrMechanism: the listener does not offer the SASL mechanism.
	ErrMechanism = errors.New("the broker's listener does not offer this SASL mechanism")
	// ErrNoAuthentication: credentials were given, but the listener does not use SASL.
	ErrNoAuthentication = errors.New("the broker's listener does not use a user and password")

	// ErrUntrusted: the broker's certificate is invalid or signed by an unknown
	// authority. ErrOtherName and ErrExpired wrap it.
	ErrUntrusted = errors.New("the broker's certificate is not trusted")
	// ErrOtherName: the certificate is for a different host.
	ErrOtherName = fmt.Errorf("%w: it is for a different host", ErrUntrusted)
	// ErrExpired: the certificate has expired or is not yet valid.
	ErrExpired = fmt.Errorf("%w: it has expired or is not yet valid", ErrUntrusted)

	// ErrWantsCertificate: the listener requires a client certificate, and none was sent.
	ErrWantsCertificate = errors.New("the broker's listener requires a client certificate")
	// ErrCertificateRefused: the broker rejected the client certificate.
	ErrCertificateRefused = errors.New("the broker refuses this client's certificate")
	// ErrPlaintextBroker: the client used TLS on a plaintext listener.
	ErrPlaintextBroker = errors.New("the broker does not speak TLS at this address")
	// ErrTLSBroker: the client used plaintext on a TLS listener.
	ErrTLSBroker = errors.New("the broker speaks TLS at this address")
	// ErrNotKafka: the server does not speak the Kafka protocol.
	ErrNotKafka = errors.New("the server at this address is not a Kafka broker")
	// ErrSilent: the server accepts connections but never responds.
	ErrSilent = errors.New("the server at this address accepts connections but does not respond")

	// ErrHungUp: the broker closed the connection without a reason. The errors below wrap
	// it and add the most likely cause.
	ErrHungUp = errors.New("the broker closes the connection")
	// ErrHungUpOnTLS: closed during the TLS handshake.
	ErrHungUpOnTLS = fmt.Errorf("%w in the TLS handshake: it probably does not speak TLS at this address", ErrHungUp)
	// ErrHungUpOnPlaintext: closed at the first plaintext request.
	ErrHungUpOnPlaintext = fmt.Errorf("%w before it has answered anything: its listener probably has TLS", ErrHungUp)
	// ErrHungUpOnNobody: closed at a request from an unauthenticated client.
	ErrHungUpOnNobody = fmt.Errorf("%w on a request: its listener probably requires a user and a password", ErrHungUp)
)

// progress is a kgo hook that tracks how far the first connection got, to diagnose a
// broker that disconnects without a reason.
type progress struct {
	asked    atomic.Bool // connected, past any TLS handshake, and the first request sent
	answered atomic.Bool // the first response arrived
}

const keyVersions = 18 // ApiVersions, every client's first request

// OnBrokerWrite notes the first request.
func (p *progress) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key == keyVersions && err == nil {
		p.asked.Store(true)
	}
}

// OnBrokerRead notes the first response.
func (p *progress) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key == keyVersions && err == nil {
		p.answered.Store(true)
	}
}

// explain wraps a connection error in its likely cause and reports whether it is permanent.
func (p *progress) explain(err error, s *Security) (explained error, permanent bool) {
	if errors.Is(err, ErrCredentials) {
		return err, true
	}
	cause := p.diagnose(err, s)
	if cause == nil {
		return err, false
	}
	if guess, ok := errors.AsType[*kgo.ErrFirstReadEOF](err); ok { // kgo's own verbose diagnosis
		err = guess.Unwrap()
	}
	// A silent broker may still be starting.
	return fmt.Errorf("%w: %w", cause, err), cause != ErrSilent
}

func (p *progress) diagnose(err error, s *Security) error {
	var (
		certificate *tls.CertificateVerificationError
		record      tls.RecordHeaderError
		alert       *net.OpError
	)
	switch {
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return ErrAuthentication
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return ErrMechanism
	case errors.Is(err, kerr.IllegalSaslState):
		return ErrNoAuthentication
	case errors.As(err, &certificate):
		return certificateFault(certificate)
	case errors.As(err, &record):
		return ErrPlaintextBroker
	case errors.As(err, &alert) && alert.Op == "remote error":
		return s.diagnoseAlert(alert)
	case hungUp(err):
		return p.diagnoseDisconnect(s)
	case strings.Contains(err.Error(), "tls alert"): // kgo has no types for these two
		return ErrTLSBroker
	case strings.Contains(err.Error(), "invalid large response size"), strings.Contains(err.Error(), "invalid negative response size"):
		return ErrNotKafka
	case p.asked.Load() && !p.answered.Load() && isTimeout(err):
		return ErrSilent
	}
	return nil
}

func certificateFault(err *tls.CertificateVerificationError) error {
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &name):
		return ErrOtherName
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return ErrExpired
	}
	return ErrUntrusted
}

// diagnoseAlert interprets a TLS alert from the broker (RFC 8446, section 6.2) by its
// text, since crypto/tls has no type for it.
func (s *Security) diagnoseAlert(alert *net.OpError) error {
	switch text := alert.Err.Error(); {
	case !strings.Contains(text, "certificate"):
		return ErrHungUp
	case s.TLS != nil && len(s.TLS.Certificates) > 0:
		return ErrCertificateRefused
	}
	return ErrWantsCertificate
}

// hungUp reports whether the peer closed the connection.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errno.Is(err, syscall.ECONNRESET, syscall.EPIPE)
}

func (p *progress) diagnoseDisconnect(s *Security) error {
	switch {
	case s.TLS != nil && !p.asked.Load():
		return ErrHungUpOnTLS
	case s.TLS == nil && !p.answered.Load():
		return ErrHungUpOnPlaintext
	case s.User == "" && s.SASL == nil && p.answered.Load():
		return ErrHungUpOnNobody
	}
	return ErrHungUp
}

func isTimeout(err error) bool {
	var t interface{ Timeout() bool }
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &t) && t.Timeout()
}
