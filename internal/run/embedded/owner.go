package embedded

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"unicode/utf8"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/run/pipeview"
)

const (
	// askTimeout bounds one request, so that Get turns from a frozen owner to its successor.
	askTimeout = engine.DefaultSessionTimeout
	// maxAnswerBytes exceeds the largest answer for a key, and bounds what a wrong address can make Get read.
	maxAnswerBytes = 64 << 20
	// idleConnections to each replica spare concurrent calls of Get a handshake.
	idleConnections = 64
)

// newPeerClient returns a client with the CAs and the proxy of http.DefaultTransport. It follows no redirect: each
// replica asks the owner that it knows itself.
func newPeerClient() *http.Client {
	c := &http.Client{Timeout: askTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	if t, ok := http.DefaultTransport.(*http.Transport); ok {
		t = t.Clone()
		t.MaxIdleConnsPerHost = idleConnections
		c.Transport = t
	}
	return c
}

// askOwner reads a key at the replica that elsewhere names. again is set if the error can pass by itself.
func (w *Worker) askOwner(ctx context.Context, elsewhere *engine.TableError, key []engine.KeyValue) (rows engine.Rows, again bool, err error) {
	at := pipeview.Base(elsewhere.Owner.Console)
	u, _ := url.Parse(at)
	switch {
	case at == "":
		err = errors.New("it has no address; open every replica with Advertise, and serve its Handler there")
	case w.address.exposed() && httpguard.Local(u.Hostname()):
		err = fmt.Errorf("its address %s does not lead there from here; give its Advertise a host that other machines reach", at)
	case at == w.address.url: // it may be this replica's predecessor
		again, err = true, fmt.Errorf("it has this replica's address %s; give each replica its own in Advertise", at)
	default:
		if rows, again, err = w.ask(ctx, at, elsewhere.Table, key); err == nil {
			return rows, false, nil
		}
	}
	failed := *elsewhere
	failed.Message = fmt.Sprintf("worker %s has the key, but %v", elsewhere.Owner.Worker, err)
	return rows, again, &failed
}

// ask reads a key from the console at a URL.
func (w *Worker) ask(ctx context.Context, at, table string, key []engine.KeyValue) (rows engine.Rows, again bool, err error) {
	for _, v := range key {
		if !utf8.ValidString(v.Text) {
			return rows, false, errors.New("a key that is not UTF-8 cannot be sent there; use a column of bytes")
		}
	}
	path := "/v1/pipelines/" + w.graph.Name + "/tables/" + url.PathEscape(table) + "?key=" + url.QueryEscape(pipeview.KeyAsJSON(key))
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at+path, nil)
	if err != nil {
		return rows, false, err
	}
	if token := w.address.readToken(at); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := w.peers.Do(req)
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return rows, false, fmt.Errorf("the certificate at %s is not trusted: %w; it must name that host, and its CA must be the system's or in SSL_CERT_FILE", at, errors.Unwrap(err))
	} else if err != nil {
		return rows, true, fmt.Errorf("%s does not answer: %w; check that it serves its Handler there", at, errors.Unwrap(err))
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes))
	if err != nil {
		return rows, true, fmt.Errorf("the answer of %s broke off: %w", at, err)
	}
	return parseAnswer(at, resp, body)
}

func parseAnswer(at string, resp *http.Response, body []byte) (rows engine.Rows, again bool, err error) {
	var answer struct {
		pipeview.TableRows
		Code, Detail string // of a problem
	}
	switch resp.StatusCode {
	case http.StatusTemporaryRedirect, http.StatusMisdirectedRequest, http.StatusTooManyRequests,
		http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		again = true
	}
	isJSON := json.Unmarshal(body, &answer) == nil
	switch {
	case isJSON && (resp.StatusCode == http.StatusOK && answer.Rows != nil || answer.Code == "key_not_found"):
		return engine.Rows{Rows: answer.Rows, Epoch: answer.Epoch, Truncated: answer.Truncated}, false, nil
	case resp.StatusCode == http.StatusUnauthorized:
		return rows, false, fmt.Errorf("%s refuses the login; give all replicas the same token in Advertise", at)
	case answer.Detail != "":
		return rows, again, fmt.Errorf("%s answers: %.500s", at, answer.Detail)
	}
	return rows, again, fmt.Errorf("%s answers %s, and not as a console does; check that it serves its Handler there", at, resp.Status)
}
