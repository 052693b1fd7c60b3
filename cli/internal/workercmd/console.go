package workercmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/cli/internal/tokenfile"
	"github.com/millrace/millrace/internal/net/httpguard"
)

const (
	// requestTimeout exceeds the console's own, whose message says more.
	requestTimeout = 30 * time.Second
	// maxResponseBytes bounds what a wrong address can make the command read.
	maxResponseBytes = 256 << 20
	// linkToken precedes the token in the link that a run prints or saves.
	linkToken = "#token="
	// pipelinesPath precedes a pipeline's name in the paths of the API.
	pipelinesPath = "/v1/pipelines/"
)

// Failures whose remedy depends on how the command came to the console; see explain.
var (
	errUnreachable = errors.New("cannot reach the console")
	errNoLogin     = errors.New("no login")
)

// notFound is a console's answer that it does not have what was asked for.
type notFound string

func (e notFound) Error() string { return string(e) }

// consoleFlags says where a worker's console is, and how to log in.
type consoleFlags struct {
	address, user, tokenFile, ca string
	password                     remote.PasswordFile
}

func (f *consoleFlags) add(c *cobra.Command) {
	flags := c.Flags()
	f.addAddress(c)
	flags.StringVar(&f.user, "user", "", "user of the log to log in to the console as")
	f.password.AddFlag(c, "the console's --user")
	flags.StringVar(&f.tokenFile, "token-file", "", "file with a token of the worker's --admin-token-file or --admin-login-file, or its console-PORT.link")
	flags.StringVar(&f.ca, "tls-ca", "", "PEM file with the CAs for the console's certificate (default: the system's)")
}

func (f *consoleFlags) addAddress(c *cobra.Command) {
	c.Flags().StringVar(&f.address, "console", "127.0.0.1:9640", "address of a worker's console, as HOST:PORT or a URL")
}

// console is a client of one pipeline's API.
type console struct {
	origin    string // scheme, host and mount point
	pipeline  string
	header    http.Header
	client    *http.Client
	ownCA     bool // --tls-ca is given
	fileToken bool // header has a token that other workers can accept too
}

// open checks the flags and reads their files. The caller must close the console.
func (f *consoleFlags) open(t *term.Terminal, pipeline string) (*console, error) {
	if pipeline == "" {
		return nil, term.Usagef("the pipeline's name is empty")
	}
	address, token, _ := strings.Cut(f.address, linkToken)
	origin, err := f.origin(address)
	if err != nil {
		return nil, term.Usage(err)
	}
	header, fileToken, err := f.login(t.In, token)
	if err != nil {
		return nil, term.Usage(err)
	}
	trust, err := remote.ClientTLS(f.ca, nil)
	if err != nil {
		return nil, term.Usage(err)
	}
	remote.WarnExposed(t, f.tokenFile, f.password.Path)
	return &console{origin, pipeline, header, &http.Client{
		Transport: &http.Transport{TLSClientConfig: trust.Config().Clone(), Proxy: http.ProxyFromEnvironment}, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // see follow
	}, f.ca != "", fileToken}, nil
}

// origin returns the scheme, host and mount point of an address. Its errors leave the address out, which can hold a secret.
func (f *consoleFlags) origin(address string) (string, error) {
	scheme, rest, hasScheme := strings.Cut(address, "://")
	if !hasScheme {
		scheme, rest = "https", address
	}
	u, err := url.Parse(scheme + "://" + rest)
	if err != nil || u.Hostname() == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return "", errors.New("--console must be HOST:PORT or the http or https URL that the run printed, without a user or password")
	}
	local := httpguard.Local(u.Hostname())
	switch {
	case !hasScheme && local && f.ca == "":
		u.Scheme = "http"
	case u.Scheme == "http" && !local:
		return "", fmt.Errorf("--console: beyond loopback a console is served only over TLS; use https://%s, or an SSH tunnel", u.Host)
	}
	mountPoint, _, _ := strings.Cut(u.EscapedPath()+"/", pipelinesPath) // a Go program can serve its console under a path
	return u.Scheme + "://" + u.Host + strings.TrimRight(mountPoint, "/"), nil
}

// login returns the headers that authenticate a request. token is the one in the address, or "". fileToken
// is set if they have a token from a file of tokens, rather than from a link.
func (f *consoleFlags) login(stdin io.Reader, token string) (_ http.Header, fileToken bool, _ error) {
	r := http.Request{Header: http.Header{}}
	switch {
	case f.user != "" && f.tokenFile != "":
		return nil, false, errors.New("use either --user or --token-file")
	case f.user != "":
		password, err := f.password.Read(stdin)
		r.SetBasicAuth(f.user, password)
		return r.Header, false, err
	case f.password.Path != "":
		return nil, false, errors.New("--password-file needs --user")
	case f.tokenFile != "":
		tokens, err := tokenfile.Read(f.tokenFile)
		if err != nil {
			return nil, false, fmt.Errorf("--token-file: %w", err)
		}
		_, inLink, _ := strings.Cut(tokens[0], linkToken)
		token, fileToken = cmp.Or(inLink, tokens[0]), inLink == ""
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return r.Header, fileToken, nil
}

func (c *console) close() { c.client.CloseIdleConnections() }

// get decodes a resource of the pipeline into v, from the worker that has it. path is escaped, and can
// have a query.
func (c *console) get(ctx context.Context, path string, v any) error {
	at, withheld := c, ""
	for range maxRedirects {
		err := at.ask(ctx, path, v)
		moved, ok := errors.AsType[*redirect](err)
		if !ok {
			return at.explain(err, c, withheld)
		}
		if at, withheld, err = c.follow(moved.location); err != nil {
			return err
		}
	}
	return errors.New("the workers refer to each other in a circle; if their shards are not just moving, check their --admin-advertise")
}

// ask is get without following a redirect.
func (c *console) ask(ctx context.Context, path string, v any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.origin+pipelinesPath+url.PathEscape(c.pipeline)+path, nil)
	if err != nil {
		return err
	}
	req.Header = c.header
	resp, err := c.client.Do(req)
	if err != nil {
		return c.unreachable(errors.Unwrap(err))
	}
	defer resp.Body.Close()
	body := json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes))
	var p problem
	switch contentType := resp.Header.Get("Content-Type"); {
	case resp.StatusCode == http.StatusTemporaryRedirect:
		return &redirect{resp.Header.Get("Location")}
	case contentType == "application/json" && resp.StatusCode == http.StatusOK:
		if err := body.Decode(v); err != nil {
			return fmt.Errorf("read the answer of %s: %w", c.origin, err)
		}
		return nil
	case contentType == "application/problem+json" && body.Decode(&p) == nil:
		return c.refused(p)
	}
	return fmt.Errorf("%s answered %s, and not as a console does; check --console, and use https:// if the run has --admin-tls-cert", c.origin, resp.Status)
}

func (c *console) unreachable(err error) error {
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return fmt.Errorf("cannot reach the console at %s: %w; use a host that its certificate names, and give its CA as --tls-ca", c.origin, err)
	}
	return fmt.Errorf("%w at %s: %w", errUnreachable, c.origin, err)
}

// problem is an error response of the API.
type problem struct {
	Status       int
	Code, Detail string
}

func (c *console) refused(p problem) error {
	switch {
	case p.Status == http.StatusUnauthorized && len(c.header) == 0:
		return errNoLogin
	case p.Status == http.StatusBadRequest, p.Code == "unknown_table":
		return term.Usagef("%s", p.Detail)
	case p.Status == http.StatusNotFound:
		return notFound(p.Detail)
	}
	return errors.New(p.Detail)
}
