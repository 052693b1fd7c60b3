package credentials

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/millrace/millrace/internal/net/renew"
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
	File    string // another process can renew it
	Command string
	URL     string // a token endpoint for the client credentials grant

	ClientID, Scope string               // for URL
	Secret          *renew.Value[string] // likewise
	Extensions      string               // key=value,...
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
func (o *OAuth) Mechanism(logger *slog.Logger) sasl.Mechanism {
	extensions, _ := o.extensions()
	var fetch func(context.Context) (string, error)
	switch {
	case o.Command != "":
		fetch = o.fromCommand()
	case o.File != "":
		fetch = o.fromFile(logger)
	default:
		fetch = o.fromEndpoint()
	}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := fetch(ctx)
		return oauth.Auth{Token: token, Extensions: extensions}, err
	})
}

func (o *OAuth) fromCommand() func(context.Context) (string, error) {
	c := &command{line: o.Command}
	return func(ctx context.Context) (string, error) {
		text, err := c.run(ctx)
		if err != nil {
			return "", err
		}
		return parseToken("--credentials-command", string(text))
	}
}

func (o *OAuth) fromFile(logger *slog.Logger) func(context.Context) (string, error) {
	token, err := renew.New(o.File, logger, func(in *renew.Inputs) (string, error) {
		text, err := in.File(o.File, maxToken)
		if err != nil {
			return "", fmt.Errorf("--token-file: %w", err)
		}
		return parseToken("--token-file", string(text))
	})
	return func(context.Context) (string, error) { return token.Get(), err }
}

func (o *OAuth) fromEndpoint() func(context.Context) (string, error) {
	tokens := oauth2.ReuseTokenSource(nil, endpoint{o}) // until a token expires
	return func(context.Context) (string, error) {
		token, err := tokens.Token()
		if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text has the whole body
			return "", fmt.Errorf("--token-url answers %s %q: check --user, the password and --token-scope", refused.Response.Status, refused.ErrorCode)
		} else if err != nil {
			return "", fmt.Errorf("--token-url: %v", err)
		}
		return parseToken("--token-url", token.AccessToken)
	}
}

// endpoint is an oauth2.TokenSource that asks with the current secret.
type endpoint struct{ *OAuth }

func (e endpoint) Token() (*oauth2.Token, error) {
	config := clientcredentials.Config{ClientID: e.ClientID, ClientSecret: e.Secret.Get(), TokenURL: e.URL, Scopes: strings.Fields(e.Scope)}
	web := &http.Client{Timeout: fetchTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return config.Token(context.WithValue(context.Background(), oauth2.HTTPClient, web))
}

func parseToken(flag, text string) (string, error) {
	token := strings.TrimSpace(text)
	if len(text) > maxToken || !validToken.MatchString(token) {
		return "", fmt.Errorf("%s must yield one bearer token and nothing else", flag)
	}
	return token, nil
}
