package sasl

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strings"
)

// scramState is what an exchange remembers between its two steps:
//
//	client                                server
//	n,,n=user,r=CNONCE               ->
//	                                 <-   r=CNONCE SNONCE,s=salt,i=iterations
//	c=biws,r=CNONCE SNONCE,p=proof   ->
//	                                 <-   v=signature
type scramState struct {
	first      clientFirst
	challenge  string // the server's first message
	nonce      string // both nonces
	credential Credential
}

// newNonce returns 26 random letters and digits (130 bits).
func newNonce() string { return rand.Text() }

// scramFirst responds to the client-first message, alike for known and unknown users.
func (e *Exchange) scramFirst(_ context.Context, token []byte) ([]byte, error) {
	first, err := parseClientFirst(token)
	if err != nil {
		return nil, err
	}
	e.user = first.user
	if first.authzid != "" && first.authzid != first.user {
		return nil, fmt.Errorf("%w: the authorization ID must match the user", ErrInvalidCredentials)
	}
	c := e.server.find(first.user, e.mechanism)
	st := &e.scram
	st.first, st.credential, st.nonce = first, c, first.nonce+e.server.nonce()
	st.challenge = fmt.Sprintf("r=%s,s=%s,i=%d", st.nonce, base64.StdEncoding.EncodeToString(c.Salt), c.Iterations)
	e.next = e.scramFinal
	return []byte(st.challenge), nil
}

// scramFinal verifies the client's proof and returns the server signature.
//
// librdkafka before 2.6.1 sends its own nonce twice, so only the suffix is compared. That
// is safe: the server nonce is fresh, and the proof covers the message as sent.
func (e *Exchange) scramFinal(_ context.Context, token []byte) ([]byte, error) {
	final, err := parseClientFinal(token)
	if err != nil {
		return nil, err
	}
	st := &e.scram
	if final.binding != st.first.gs2 && final.binding != "n,," {
		return nil, fmt.Errorf("%w: the channel binding does not match the first message", ErrMalformed)
	}
	if !strings.HasSuffix(final.nonce, st.nonce) {
		return nil, fmt.Errorf("%w: the nonce does not match this exchange", ErrInvalidCredentials)
	}
	m := e.mechanism
	message := st.first.bare + "," + st.challenge + "," + final.withoutProof
	signature := m.hmac(st.credential.StoredKey, message)
	if len(final.proof) != len(signature) {
		return nil, ErrInvalidCredentials
	}
	clientKey := make([]byte, len(signature))
	subtle.XORBytes(clientKey, signature, final.proof)
	h := m.hash()()
	h.Write(clientKey)
	if subtle.ConstantTimeCompare(h.Sum(nil), st.credential.StoredKey) != 1 {
		return nil, ErrInvalidCredentials
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(m.hmac(st.credential.ServerKey, message))), nil
}
