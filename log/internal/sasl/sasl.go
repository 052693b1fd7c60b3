// Package sasl authenticates clients with PLAIN (RFC 4616) or SCRAM (RFC 5802, 7677)
// against salted, hashed credentials.
//
//	server := sasl.NewServer(lookup, secret)
//	exchange := server.Begin(sasl.ScramSHA512)
//	for !exchange.Done() {
//		challenge, err := exchange.Step(ctx, token) // send challenge, receive the next token
//	}
//	user := exchange.User()
//
// Connections, requests, credential storage and authorization are the caller's concern.
package sasl

import (
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"runtime"
	"slices"
	"time"
)

var (
	// ErrInvalidCredentials means that the user, password or proof is wrong. One error covers all three
	// to prevent user enumeration.
	ErrInvalidCredentials = errors.New("invalid credentials")
	// ErrMalformed means that a token violates the mechanism's syntax.
	ErrMalformed = errors.New("malformed SASL token")
)

// Mechanism is a way to authenticate. SCRAM mechanisms have the numbers that
// Kafka's protocol gives them.
type Mechanism int8

// The mechanisms.
const (
	ScramSHA256 Mechanism = 1
	ScramSHA512 Mechanism = 2
	// Plain sends the password in clear text, so it needs TLS.
	Plain Mechanism = 100
)

var names = map[Mechanism]string{Plain: "PLAIN", ScramSHA256: "SCRAM-SHA-256", ScramSHA512: "SCRAM-SHA-512"}

// Mechanisms returns the supported mechanisms, strongest first.
func Mechanisms() []Mechanism { return []Mechanism{ScramSHA512, ScramSHA256, Plain} }

// ParseMechanism finds a mechanism by its registered name.
func ParseMechanism(name string) (Mechanism, error) {
	all := Mechanisms()
	i := slices.IndexFunc(all, func(m Mechanism) bool { return m.String() == name })
	if i < 0 {
		return 0, fmt.Errorf("unknown SASL mechanism %q; supported: %v", name, all)
	}
	return all[i], nil
}

// String returns the registered name.
func (m Mechanism) String() string {
	if name, ok := names[m]; ok {
		return name
	}
	return fmt.Sprintf("mechanism %d", int8(m))
}

// Scram reports whether m is a SCRAM mechanism; only those store credentials.
func (m Mechanism) Scram() bool { return m == ScramSHA256 || m == ScramSHA512 }

// hash returns a SCRAM mechanism's hash function.
func (m Mechanism) hash() func() hash.Hash {
	if m == ScramSHA256 {
		return sha256.New
	}
	return sha512.New
}

// Lookup finds a user's credential for a SCRAM mechanism. It is called
// concurrently.
type Lookup func(user string, m Mechanism) (Credential, bool)

// Server authenticates any number of clients at once.
type Server struct {
	lookup Lookup
	secret []byte
	// deriving limits PLAIN's deliberately slow key derivation to half of the CPUs.
	deriving *fairSemaphore
	nonce    func() string
}

// NewServer returns a Server. secret seeds the decoy salts of unknown users; it must be
// random and last as long as the credentials.
func NewServer(lookup Lookup, secret []byte) *Server {
	return &Server{
		lookup: lookup, secret: secret, nonce: newNonce,
		deriving: newFairSemaphore(max(1, runtime.GOMAXPROCS(0)/2)),
	}
}

// Begin starts the exchange of one client. m is one of Mechanisms.
func (s *Server) Begin(m Mechanism) *Exchange { return s.BeginFrom("", m) }

// BeginFrom is like Begin, with the client's address for fair queueing.
func (s *Server) BeginFrom(address string, m Mechanism) *Exchange {
	e := &Exchange{server: s, mechanism: m, address: address, looked: time.Now()}
	if m == Plain {
		e.next = e.plain
	} else {
		e.next = e.scramFirst
	}
	return e
}

// Exchange is one client's authentication. It is not safe for concurrent use.
type Exchange struct {
	server    *Server
	mechanism Mechanism
	address   string
	user      string
	next      func(context.Context, []byte) ([]byte, error) // nil at the end
	looked    time.Time
	scram     scramState
}

// Step consumes the client's next token and returns the response, which may be empty. An
// error ends the exchange. It wraps ErrInvalidCredentials or ErrMalformed or, if the token was not
// checked, ErrBusy or ctx's cause.
func (e *Exchange) Step(ctx context.Context, token []byte) (challenge []byte, err error) {
	step := e.next
	e.next, e.looked = nil, time.Now()
	if step == nil {
		return nil, fmt.Errorf("%w: the exchange is over", ErrMalformed)
	}
	challenge, err = step(ctx, token)
	if err != nil {
		e.next = nil
	}
	return challenge, err
}

// Done reports whether the exchange is over. If no Step failed, User is authenticated.
func (e *Exchange) Done() bool { return e.next == nil }

// CheckedAt returns when the check of the last token began, after any queueing. Its duration
// depends on the credential, so callers time the delay of a failure from here.
func (e *Exchange) CheckedAt() time.Time { return e.looked }

// User returns the name that the client claims, or "" if not yet known. It is
// authenticated only once the exchange is done without error.
func (e *Exchange) User() string { return e.user }

// Mechanism returns the mechanism passed to Begin.
func (e *Exchange) Mechanism() Mechanism { return e.mechanism }
