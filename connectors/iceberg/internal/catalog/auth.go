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
	"github.com/millrace/millrace/internal/netconf"
	"github.com/millrace/millrace/internal/objectstore"
)

// authorizer proves who sends a request. It is safe for concurrent use.
type authorizer interface {
	authorize(web *http.Client, r *http.Request, body []byte) error
	// renew forgets a proof that was refused, and reports whether the next one may differ.
	renew() bool
}

func (c Config) authorizer(store objectstore.Access) (authorizer, error) {
	switch {
	case c.oauth != nil:
		return c.oauth, nil
	case c.service == "":
		return bearer(c.token), nil
	}
	region := cmp.Or(c.region, store.KnownRegion())
	if region == "" {
		return nil, &connectors.SetupError{Problem: "catalog.sigv4 has no region", Fix: "set its region, or AWS_REGION"}
	}
	signer, err := store.Signer()
	return sigv4{signer, region, c.service}, err
}

// bearer is a fixed token, or "" for none.
type bearer string

func (b bearer) authorize(_ *http.Client, r *http.Request, _ []byte) error {
	if b != "" {
		r.Header.Set("Authorization", "Bearer "+string(b))
	}
	return nil
}

func (bearer) renew() bool { return false }

// oauth keeps one token for all clients of a Config.
type oauth struct {
	config clientcredentials.Config
	token  atomic.Pointer[oauth2.Token]
}

func (o *oauth) authorize(web *http.Client, r *http.Request, _ []byte) (err error) {
	token := o.token.Load()
	if !token.Valid() {
		if token, err = o.config.Token(context.WithValue(r.Context(), oauth2.HTTPClient, web)); err != nil {
			return fmt.Errorf("get a token: %w", tokenFailure(err))
		}
		o.token.Store(token)
	}
	return bearer(token.AccessToken).authorize(web, r, nil)
}

func (o *oauth) renew() bool {
	o.token.Store(nil)
	return true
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
	signer          objectstore.Signer
	region, service string
}

func (s sigv4) authorize(_ *http.Client, r *http.Request, body []byte) error {
	return s.signer.Sign(r, body, s.region, s.service)
}

func (s sigv4) renew() bool {
	s.signer.Expire()
	return true
}
