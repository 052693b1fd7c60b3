package credentials

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

// maxToken exceeds any token that a broker accepts.
const maxToken = 64 << 10

// The syntax of RFC 6750, section 2.1, and of RFC 7628, section 3.1.
var (
	validToken     = regexp.MustCompile(`^[A-Za-z0-9._~+/-]+=*$`)
	validExtension = regexp.MustCompile(`^[A-Za-z]+=[ -~]+$`)
)

// OAuth configures OAUTHBEARER. Exactly one of File, Command and URL is the token's source.
type OAuth struct {
	File    string // read for every authentication, so that another process can renew it
	Command string
	URL     string // a token endpoint for the client credentials grant

	ClientID, Secret, Scope string // for URL
	Extensions              string // key=value,...
}

// Check reports faults of the configuration, except a missing Secret. It reads nothing.
func (o *OAuth) Check() error {
	sources := 0
	for _, s := range []string{o.File, o.Command, o.URL} {
		if s != "" {
			sources++
		}
	}
	switch {
	case sources != 1:
		return errors.New(OAuthBearer + " needs exactly one of --token-file, --token-url and --credentials-command")
	case o.URL == "" && (o.ClientID != "" || o.Scope != ""):
		return errors.New("with " + OAuthBearer + ", --user and --token-scope need --token-url")
	case o.URL != "" && o.ClientID == "":
		return errors.New("--token-url needs the client's id in --user, and its secret as the password")
	case o.URL != "" && !protectsSecret(o.URL):
		return errors.New("--token-url must begin with https://, or with http:// for this machine")
	}
	_, err := o.extensions()
	return err
}

func protectsSecret(endpoint string) bool {
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" {
		return false
	}
	return u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback())
}

func (o *OAuth) extensions() (map[string]string, error) {
	all := map[string]string{}
	for pair := range strings.FieldsFuncSeq(o.Extensions, func(r rune) bool { return r == ',' }) {
		key, value, _ := strings.Cut(pair, "=")
		if !validExtension.MatchString(pair) || key == "auth" {
			return nil, fmt.Errorf("--sasl-extensions has %q: write key=value, with a key of letters other than auth", pair)
		}
		all[key] = value
	}
	return all, nil
}

// Mechanism returns the mechanism. Check must have passed.
func (o *OAuth) Mechanism() sasl.Mechanism {
	extensions, _ := o.extensions()
	flag, fetch := o.source()
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		text, err := fetch(ctx)
		token := strings.TrimSpace(string(text))
		if err == nil && (len(text) > maxToken || !validToken.MatchString(token)) {
			err = fmt.Errorf("%s must yield one bearer token and nothing else", flag)
		}
		return oauth.Auth{Token: token, Extensions: extensions}, err
	})
}

// source returns the function that fetches a token, and the flag that chose it.
func (o *OAuth) source() (flag string, fetch func(context.Context) ([]byte, error)) {
	switch {
	case o.Command != "":
		return "--credentials-command", (&command{line: o.Command}).run
	case o.File != "":
		return "--token-file", func(context.Context) ([]byte, error) {
			f, err := os.Open(o.File)
			if err != nil {
				return nil, fmt.Errorf("--token-file: %w", err)
			}
			defer f.Close()
			return io.ReadAll(io.LimitReader(f, maxToken+1))
		}
	}
	config := clientcredentials.Config{ClientID: o.ClientID, ClientSecret: o.Secret, TokenURL: o.URL, Scopes: strings.Fields(o.Scope)}
	web := &http.Client{Timeout: fetchTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	tokens := config.TokenSource(context.WithValue(context.Background(), oauth2.HTTPClient, web)) // reuses a token until it expires
	return "--token-url", func(context.Context) ([]byte, error) {
		token, err := tokens.Token()
		if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text has the whole body
			return nil, fmt.Errorf("--token-url answers %s %q: check --user, the password and --token-scope", refused.Response.Status, refused.ErrorCode)
		} else if err != nil {
			return nil, fmt.Errorf("--token-url: %v", err)
		}
		return []byte(token.AccessToken), nil
	}
}
