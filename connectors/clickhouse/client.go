package clickhouse

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/operators/spec"
)

const (
	// maxAnswerBytes bounds the description of a table, which is the longest answer.
	maxAnswerBytes = 16 << 20
	// maxMessage is the number of characters that are kept of an exception.
	maxMessage = 500
)

// The codes of exceptions that are handled by name.
const (
	codeSyntax         = 62
	codeTooManyParts   = 252 // also for too many partitions in one insert
	codeTooLargeToDrop = 359
	codeNoSession      = 372
	codeConstraint     = 469
	codeDenied         = 497
)

// outages lists the codes of exceptions that pass with time.
var outages = []int{
	3, 32, 33, // the request was cut off
	159, 160, 209, 210, 279, 1000, // a timeout, or the network
	173, 201, 202, 203, 241, 243, codeTooManyParts, 439, 745, // a lack of memory, disk, threads or quota
	236, 394, 473, // cancelled, as in a shutdown
	225, 242, 244, 254, 285, 286, 289, 319, 999, // a replica, its quorum or Keeper
	373,           // a session whose last request has not yet released it
	425, 499, 500, // storage
}

const loginFix = "correct the user and password in the url"

// fixes holds the remedies that need no context, by code.
var fixes = map[int]string{
	81:         "create the database, or correct it in the url",
	164:        "use a user whose setting readonly is 0",
	192:        loginFix,
	194:        loginFix,
	codeDenied: "grant the right to the user in the url",
	516:        loginFix,
}

// exceptionText finds an exception, which can follow status 200 and a part of the result.
var exceptionText = regexp.MustCompile(`(?:^|\n|"exception": ?")Code: (\d+)\. (?:DB::\w+: )?((?s).*)`)

// server is the HTTP interface, as the options describe it.
type server struct {
	url     *renew.Value[*url.URL]
	tls     netconf.TLS
	timeout time.Duration
}

func planURL(cfg spec.Config) (*url.URL, error) {
	u, err := url.Parse(cfg.Get("url").Text)
	if err == nil {
		_, err = url.ParseQuery(u.RawQuery)
	}
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, spec.Errorf(cfg.Get("url").Pos, "bad-value", "url must be that of the HTTP interface, such as http://localhost:8123")
	}
	return u, nil
}

func planServer(cfg spec.Config) (s server, err error) {
	s.timeout = cfg.Get("timeout").Duration
	if s.url, err = netconf.PlanSecrets(cfg, netconf.Database, planURL); err != nil {
		return s, err
	}
	if s.tls, err = netconf.PlanTLS(cfg); err == nil && s.tls.Set && s.url.Get().Scheme != "https" {
		err = spec.Errorf(cfg.Get("tls").Pos, "bad-value", "tls needs a url that begins with https://")
	}
	return s, err
}

// client runs statements. Its errors are ErrTransient or a SetupError, and hold no URL.
type client struct {
	server
	http       *http.Client
	parameters url.Values // of each request
}

func (s server) connect(env connectors.Env) (*client, error) {
	c, err := s.tls.HTTPClient(env.Dir)
	if err != nil {
		return nil, err
	}
	return &client{server: s, http: c}, nil
}

func (c *client) close() { c.http.CloseIdleConnections() }

// query returns the rows of a statement.
func query[Row any](ctx context.Context, c *client, sql string) (rows []Row, err error) {
	text, err := c.post(ctx, url.Values{"default_format": {"JSONEachRow"}}, net.Buffers{[]byte(sql)})
	for d := json.NewDecoder(bytes.NewReader(text)); err == nil && d.More(); {
		var row Row
		if d.Decode(&row) != nil {
			return nil, notClickHouse("the answer is not the rows that were asked for")
		}
		rows = append(rows, row)
	}
	return rows, err
}

// post sends a request, whose parameters replace those of the URL, and returns the answer.
func (c *client) post(ctx context.Context, parameters url.Values, body net.Buffers) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	resp, err := c.send(ctx, parameters, body)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return c.readAnswer(resp)
}

// send is post for an answer of any size, whose body the caller must close.
func (c *client) send(ctx context.Context, parameters url.Values, body net.Buffers) (*http.Response, error) {
	u := *c.url.Get()
	all := u.Query()
	maps.Copy(all, c.parameters)
	maps.Copy(all, parameters)
	all.Set("wait_end_of_query", "1") // or the status is sent before the outcome is known
	u.RawQuery = all.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), nil)
	if err != nil {
		return nil, netconf.Failure(err)
	}
	for _, part := range body {
		req.ContentLength += int64(len(part))
	}
	req.Body = io.NopCloser(&body)
	req.Header.Set("User-Agent", "millrace")
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, netconf.Failure(err)
	}
	return resp, nil
}

func (c *client) readAnswer(resp *http.Response) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes))
	if err != nil {
		return nil, netconf.Failure(err)
	}
	err = failure(resp, text)
	switch e, _ := errors.AsType[*exception](err); {
	case err == nil:
		c.url.Accepted()
	case resp.StatusCode == http.StatusUnauthorized, e != nil && fixes[e.code] == loginFix:
		err = netconf.Refusal(c.url, err)
	}
	return text, err
}

// failure returns the error that an answer reports, if any.
func failure(resp *http.Response, text []byte) error {
	status := fmt.Sprintf("the server answers %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	if found := exceptionText.FindSubmatch(text); found != nil {
		return classify(string(found[1]), strings.TrimSpace(string(found[2])))
	}
	switch code := resp.Header.Get("X-ClickHouse-Exception-Code"); {
	case code != "":
		return classify(code, status)
	case resp.StatusCode == http.StatusOK:
		return nil
	case resp.StatusCode >= 500, resp.StatusCode == http.StatusRequestTimeout, resp.StatusCode == http.StatusTooManyRequests:
		return connectors.Transient(errors.New(status))
	case resp.StatusCode == http.StatusRequestEntityTooLarge:
		return fault("let the proxy in front of ClickHouse take requests of more than batch.size", "%s", status)
	}
	return notClickHouse(status)
}

func notClickHouse(problem string) error {
	return fault("set url to ClickHouse's HTTP interface, usually on port 8123 or 8443", "%s", problem)
}

// exception is a SetupError that the server has reported.
type exception struct {
	*connectors.SetupError
	code    int
	message string // in full
}

func (e *exception) Unwrap() error { return e.SetupError }

func classify(number, message string) error {
	code, _ := strconv.Atoi(number)
	problem, fix := fmt.Sprintf("%.*s (code %d)", maxMessage, message, code), fixes[code]
	switch {
	case code == codeTooManyParts && strings.Contains(message, "max_partitions_per_insert_block"):
		// The delivery cannot be cut into smaller ones, which would have other tokens.
		fix = "add max_partitions_per_insert_block=1000 to the url's parameters, or give the table a coarser PARTITION BY"
	case code == codeNoSession: // see upToDate
		return connectors.Transient(errors.New("a request has reached another replica than the one before; if that lasts, let the balancer keep a session_id on one replica, or name one in the url"))
	case slices.Contains(outages, code):
		return connectors.Transient(errors.New(problem))
	}
	return &exception{&connectors.SetupError{Problem: problem, Fix: cmp.Or(fix, "see the server's log messages")}, code, message}
}

// exceptionOf returns err if it is an exception of a code, and otherwise nil.
func exceptionOf(err error, code int) *exception {
	if e, ok := errors.AsType[*exception](err); ok && e.code == code {
		return e
	}
	return nil
}

func fault(fix, format string, args ...any) error {
	return &connectors.SetupError{Problem: fmt.Sprintf(format, args...), Fix: fix}
}
