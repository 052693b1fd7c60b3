// Package catalog is a client of Iceberg's REST catalogs, for one table.
//
// An error is a *connectors.SetupError or connectors.ErrTransient, and has no secret. Only one that is also a
// *Refusal says that its request has changed nothing.
package catalog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/storage/objectstore"
)

const (
	requestTimeout = time.Minute
	maxAnswerBytes = 256 << 20 // the metadata of about 400 000 snapshots

	statusTokenExpired = 419

	checkAddress = "check catalog.url, which ends before /v1, and catalog.warehouse and catalog.prefix"
)

// Refusal is an answer by which the catalog has declined a request.
type Refusal struct {
	error
	Status int
	typed  bool // it has the protocol's form, so it is not a proxy's
}

func (r *Refusal) Unwrap() error { return r.error }

// Client is safe for concurrent use.
type Client struct {
	name Name
	web  *http.Client
	auth authorizer
	vend bool

	defaults, overrides Settings // the catalog's
	namespaces, tables  string   // the URLs of those collections
	separator           string   // between the levels of a namespace in a URL
}

// Connect reads the catalog's configuration. dir is the base of relative paths, and store has the keys for sigv4. With
// vend, the catalog is asked for keys to the table's files.
func (c Config) Connect(ctx context.Context, name Name, dir string, store objectstore.Access, vend bool) (_ *Client, err error) {
	client := &Client{name: name, vend: vend}
	if client.auth, err = c.authorizer(store); err != nil {
		return nil, err
	}
	if client.web, err = c.tls.HTTPClient(dir); err != nil {
		return nil, err
	}
	address := c.url + "/config"
	if c.warehouse != "" {
		address += "?warehouse=" + escape(c.warehouse)
	}
	var config struct{ Defaults, Overrides Settings }
	if err := client.call(ctx, "read the catalog's configuration", address, nil, &config); err != nil {
		client.Close()
		return nil, err
	}
	client.defaults, client.overrides = config.Defaults, config.Overrides
	all := merged(config.Defaults, config.Overrides) // its prefix and separator are escaped already
	client.namespaces = strings.TrimRight(c.url+"/"+strings.Trim(cmp.Or(config.Overrides.text("prefix"), c.prefix, all.text("prefix")), "/"), "/") + "/namespaces"
	client.separator = cmp.Or(all.text("namespace-separator"), "%1F")
	return client.For(name), nil
}

// Close closes the idle connections.
func (c *Client) Close() { c.web.CloseIdleConnections() }

// escape writes neither a plus nor a space as +, which some catalogs take for the one and some for the other.
func escape(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }

// call posts a request, or without one gets the address. what names the action in errors.
func (c *Client) call(ctx context.Context, what, address string, request, answer any) error {
	err := c.send(ctx, address, request, answer)
	if refusesLogin(err) && c.auth.renew() {
		err = c.send(ctx, address, request, answer)
	}
	if refusesLogin(err) && c.auth.Refused() {
		err = connectors.Transient(err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	c.auth.Accepted()
	return nil
}

// refusesLogin includes 403, with which AWS answers a wrong key.
func refusesLogin(err error) bool {
	status := statusOf(err)
	return status == http.StatusUnauthorized || status == http.StatusForbidden || status == statusTokenExpired
}

func (c *Client) send(ctx context.Context, address string, request, answer any) error {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTimeout, errors.New("the catalog has not answered for a minute"))
	defer cancel()
	r, err := c.newRequest(ctx, address, request)
	if err != nil {
		return err
	}
	response, err := c.web.Do(r)
	if err != nil {
		return netconf.Failure(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes+1))
	switch {
	case err != nil:
		return netconf.Failure(err)
	case len(body) > maxAnswerBytes:
		return &connectors.SetupError{Problem: fmt.Sprintf("the answer exceeds %d MiB", maxAnswerBytes>>20), Fix: "expire snapshots of the table"}
	case response.StatusCode/100 != 2:
		return failure(r, response.StatusCode, body)
	case answer == nil || json.Unmarshal(body, answer) == nil:
		return nil
	case !json.Valid(body) && (len(body) == 0 || body[0] == '{'):
		return connectors.Transient(errors.New("the catalog's answer is incomplete"))
	}
	return &connectors.SetupError{Problem: "the answer is not that of an Iceberg REST catalog", Fix: checkAddress}
}

func (c *Client) newRequest(ctx context.Context, address string, request any) (_ *http.Request, err error) {
	method, body := http.MethodGet, []byte(nil)
	if _, deletes := request.(deletion); deletes {
		method = http.MethodDelete
	} else if request != nil {
		method = http.MethodPost
		if body, err = json.Marshal(request); err != nil {
			return nil, err
		}
	}
	r, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return nil, &connectors.SetupError{Problem: "the prefix cannot be part of a URL", Fix: "set catalog.prefix, with special characters escaped as in %25"}
	}
	r.Header.Set("Content-Type", "application/json")
	if c.vend {
		r.Header.Set("X-Iceberg-Access-Delegation", "vended-credentials")
	}
	return r, c.auth.authorize(c.web, r, body)
}

func failure(r *http.Request, status int, body []byte) error {
	var answer struct {
		Error struct{ Type, Message string }
	}
	_ = json.Unmarshal(body, &answer) // a proxy answers in its own way
	message, _, _ := strings.Cut(answer.Error.Message, "\n")
	for _, secret := range []string{strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), r.Header.Get("X-Amz-Security-Token")} {
		if secret != "" {
			message = strings.ReplaceAll(message, secret, "…")
		}
	}
	problem := fmt.Sprintf("the catalog answered %d", status)
	if message != "" {
		problem += fmt.Sprintf(" %.300q", message)
	}
	fix := checkAddress
	switch {
	case isOutage(status):
		return connectors.Transient(errors.New(problem))
	case status == http.StatusConflict:
		return &Refusal{error: connectors.Transient(errors.New(problem)), Status: status}
	case status == http.StatusUnauthorized || status == statusTokenExpired:
		fix = "give valid credentials in catalog.token, catalog.oauth or catalog.sigv4"
	case status == http.StatusForbidden && answer.Error.Type == "": // as a store answers
		fix = "check catalog.url and the catalog's credentials, and grant them that right"
	case status == http.StatusForbidden:
		fix = "check the catalog's credentials, and grant them that right"
	case r.Method == http.MethodPost && message != "" && status != http.StatusNotFound:
		fix = "correct that in the catalog, whose log may say more"
	}
	return &Refusal{&connectors.SetupError{Problem: problem, Fix: fix}, status, answer.Error.Type != ""}
}

func isOutage(status int) bool {
	return status >= 500 && status != http.StatusNotImplemented || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status == 499
}

// statusOf returns that of a Refusal, and otherwise 0.
func statusOf(err error) int {
	if r, ok := errors.AsType[*Refusal](err); ok {
		return r.Status
	}
	return 0
}
