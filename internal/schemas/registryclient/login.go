package registryclient

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/millrace/millrace/internal/net/renew"
)

var errPasswordRefused = errors.New("it no longer takes the password; put the current one in --registry-password-file")

// login adds basic authentication to requests.
type login struct {
	next     http.RoundTripper
	user     string
	password *renew.Value[string]
}

func newLogin(next http.RoundTripper, user *url.Userinfo, o Options) (_ *login, err error) {
	inURL, _ := user.Password()
	l := &login{next, user.Username(), renew.Fixed(cmp.Or(o.Password, inURL))}
	if o.PasswordFile != "" {
		if l.password, err = renew.Password(o.PasswordFile, o.Logger); err != nil {
			return nil, fmt.Errorf("--registry-password-file: %w", err)
		}
	}
	return l, nil
}

// RoundTrip turns the refusal of a password from a file into an outage, once the registry has taken one.
func (l *login) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.SetBasicAuth(l.user, l.password.Get())
	response, err := l.next.RoundTrip(r)
	switch {
	case err != nil:
	case response.StatusCode/100 == 2:
		l.password.Accepted()
	case response.StatusCode == http.StatusUnauthorized && l.password.Refused():
		_ = response.Body.Close() // it was not read
		return nil, errPasswordRefused
	}
	return response, err
}
