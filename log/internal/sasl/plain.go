package sasl

import (
	"bytes"
	"context"
	"fmt"
	"time"
	"unicode/utf8"
)

// plain checks the only token of PLAIN (RFC 4616):
//
//	[authorization id] NUL user NUL password
//
// It verifies the password against the user's SCRAM credential, so none is stored.
func (e *Exchange) plain(ctx context.Context, token []byte) ([]byte, error) {
	parts := bytes.Split(token, []byte{0})
	if len(parts) != 3 || !utf8.Valid(token) {
		return nil, fmt.Errorf("%w: PLAIN has three parts, separated by NUL", ErrMalformed)
	}
	as := string(parts[0])
	user := string(parts[1])
	password := string(parts[2])
	e.user = user
	switch {
	case user == "" || password == "":
		return nil, fmt.Errorf("%w: the user or the password is empty", ErrInvalidCredentials)
	case as != "" && as != user:
		return nil, fmt.Errorf("%w: the authorization ID must match the user", ErrInvalidCredentials)
	}
	if err := e.server.deriving.acquire(ctx, e.address); err != nil {
		return nil, err
	}
	defer e.server.deriving.release()
	e.looked = time.Now()
	m := e.server.strongest(user)
	c := e.server.find(user, m)
	if !c.matches(m, password) {
		return nil, ErrInvalidCredentials
	}
	return nil, nil
}

// strongest returns the mechanism of the user's strongest credential.
func (s *Server) strongest(user string) Mechanism {
	if _, ok := s.lookup(user, ScramSHA512); !ok {
		if _, ok := s.lookup(user, ScramSHA256); ok {
			return ScramSHA256
		}
	}
	return ScramSHA512
}
