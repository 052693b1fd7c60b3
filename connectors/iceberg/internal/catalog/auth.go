package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/storage/objectstore"
)

// authorizer proves who sends a request. It is safe for concurrent use.
type authorizer interface {
	authorize(web *http.Client, r *http.Request, body []byte) error
	// renew forgets a proof that was refused, and reports whether the next one may differ.
	renew() bool
	// Accepted and Refused are those of the secret's renew.Value.
	Accepted()
	Refused() (passing bool)
}

func (c Config) authorizer(store objectstore.Access) (authorizer, error) {
	l := c.login.Get()
	if l.service == "" {
		return tokens{c.login}, nil
	}
	region := cmp.Or(l.region, store.KnownRegion())
	if region == "" {
		return nil, &connectors.SetupError{Problem: "catalog.sigv4 has no region", Fix: "set its region, or AWS_REGION"}
	}
	signer, err := store.Signer()
	return sigv4{signer, region, l.service}, err
}

// tokens sends a bearer token, if the login has or gets one.
type tokens struct{ *renew.Value[login] }

func (t tokens) authorize(web *http.Client, r *http.Request, _ []byte) (err error) {
	l := t.Get()
	if l.oauth != nil {
		if l.token, err = l.oauth.accessToken(r.Context(), web); err != nil {
			return netconf.Refusal(t.Value, err)
		}
	}
	if l.token != "" {
		r.Header.Set("Authorization", "Bearer "+l.token)
	}
	return nil
}

func (t tokens) renew() bool {
	o := t.Get().oauth
	if o != nil {
		o.token.Store(nil)
	}
	return o != nil
}

// tableToken is a bearer token that came with a table. Only loading the table renews it.
type tableToken string

func (t tableToken) authorize(_ *http.Client, r *http.Request, _ []byte) error {
	r.Header.Set("Authorization", "Bearer "+string(t))
	return nil
}

func (tableToken) renew() bool   { return false }
func (tableToken) Accepted()     {}
func (tableToken) Refused() bool { return false }

// oauth keeps one token for all clients of a login.
type oauth struct {
	config clientcredentials.Config
	token  atomic.Pointer[oauth2.Token]
}

func (o *oauth) accessToken(ctx context.Context, web *http.Client) (_ string, err error) {
	token := o.token.Load()
	if !token.Valid() {
		if token, err = o.config.Token(context.WithValue(ctx, oauth2.HTTPClient, web)); err != nil {
			return "", fmt.Errorf("get a token: %w", tokenFailure(err))
		}
		o.token.Store(token)
	}
	return token.AccessToken, nil
}

// tokenFailure leaves out the answer's text, which may quote the secret.
func tokenFailure(err error) error {
	refused, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return netconf.Failure(err)
	}
	problem := fmt.Sprintf("the endpoint answered %d", refused.Response.StatusCode)
	if refused.ErrorCode != "" {
		problem += fmt.Sprintf(" %.40q", refused.ErrorCode)
	}
	if isOutage(refused.Response.StatusCode) {
		return connectors.Transient(errors.New(problem))
	}
	return &connectors.SetupError{Problem: problem, Fix: "correct client_id, client_secret, scope or url in catalog.oauth"}
}

type sigv4 struct {
	objectstore.Signer
	region, service string
}

func (s sigv4) authorize(_ *http.Client, r *http.Request, body []byte) error {
	return s.Sign(r, body, s.region, s.service)
}

func (s sigv4) renew() bool {
	s.Expire()
	return true
}
