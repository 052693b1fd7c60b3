package httpsource

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/net/tracecontext"
)

const headersPart = "headers"

// keyHeader is the same in all repeats of a request. Standard Webhooks have idHeader for that.
const keyHeader = "Idempotency-Key"

// bodiesBytes bounds the bodies of all requests in progress, by their largest size.
const bodiesBytes = 256 << 20

// retryAfter is the Retry-After of a 503, in seconds.
const retryAfter = "5"

var busy = &refusal{http.StatusServiceUnavailable, "too many requests are in progress"}

// handler answers the requests of an http_server source.
type handler struct {
	*server
	to      connectors.Intake
	headers []storedHeader
	slots   *slots
}

// storedHeader is a header that is stored with each row, as a part.
type storedHeader struct {
	name string // in canonical form
	part []byte
}

// refusal is an answer other than 202.
type refusal struct {
	status int
	reason string
}

func (s *server) newHandler(env connectors.Env, to connectors.Intake) (*handler, error) {
	headers, err := s.storedHeaders(env)
	return &handler{server: s, to: to, headers: headers, slots: &slots{free: int(bodiesBytes / s.maxBody)}}, err
}

// storedHeaders returns the headers of traces and those that `record` reads. Any other might be a credential.
func (s *server) storedHeaders(env connectors.Env) (all []storedHeader, err error) {
	for _, name := range []string{tracecontext.ParentHeader, tracecontext.StateHeader} {
		all = append(all, storedHeader{http.CanonicalHeaderKey(name), []byte(name)})
	}
	for _, part := range env.Record() {
		name, ok := strings.CutPrefix(part, headersPart+".")
		if name = http.CanonicalHeaderKey(name); slices.Contains(s.credentials.Get().headers(), name) {
			return nil, &connectors.SetupError{Problem: "the header " + name + " holds credentials, which are never stored", Fix: "remove it from `record`"}
		}
		if ok {
			all = append(all, storedHeader{name, []byte(part)})
		}
	}
	return all, nil
}

// ServeHTTP answers 202 once the request's rows are durable.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	no := h.admit(r)
	if no == nil {
		no = h.store(w, r)
	}
	if no == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	switch no.status {
	case http.StatusMethodNotAllowed:
		w.Header().Set("Allow", http.MethodPost)
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", "Bearer")
	case http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", retryAfter)
	}
	http.Error(w, no.reason, no.status)
}

// admit checks what it can without reading the body.
func (h *handler) admit(r *http.Request) *refusal {
	switch {
	case r.URL.Path != h.path:
		return &refusal{http.StatusNotFound, "no source has this path"}
	case r.Method != http.MethodPost:
		return &refusal{http.StatusMethodNotAllowed, "send rows with POST"}
	case !h.credentials.Get().hasToken(r.Header):
		return &refusal{http.StatusUnauthorized, "the token is missing or wrong"}
	case !h.credentials.Get().required() && r.Header.Get("Origin") != "": // any page in a browser can reach loopback
		return &refusal{http.StatusForbidden, "a source without a token or secret takes no requests from web pages"}
	case r.ContentLength > h.maxBody:
		return badBody(fmt.Errorf("%w: more than %d bytes", errTooLarge, h.maxBody))
	}
	return nil
}

func (h *handler) store(w http.ResponseWriter, r *http.Request) *refusal {
	slot := h.slots.take(w)
	if slot == nil {
		return busy
	}
	defer slot.release()
	c := h.credentials.Get()
	if c.token != "" || !c.required() { // otherwise only the body's signature shows who sends it
		slot.keep()
		defer httpguard.Authorized(r)()
	}
	body, err := readAtMost(r.Body, h.maxBody)
	switch {
	case !slot.keep():
		return busy
	case err != nil:
		return badBody(err)
	case !c.isSigned(r.Header, body, time.Now()):
		return &refusal{http.StatusUnauthorized, "the signature is missing, wrong or too old"}
	}
	defer httpguard.Authorized(r)()
	body, no := h.decodeBody(r, body)
	if no != nil {
		return no
	}
	rows, err := h.body.split(nil, body)
	if err != nil {
		return badBody(err)
	}
	parts := h.parts(r.Header)
	for i := range rows {
		rows[i].Parts = parts
	}
	if key := cmp.Or(r.Header.Get(keyHeader), r.Header.Get(idHeader)); key != "" && len(rows) > 0 {
		rows[len(rows)-1].Parts = append(slices.Clip(parts), requestPart(key, body))
	}
	switch err := h.to.Append(r.Context(), rows, nil); {
	case errors.Is(err, connector.ErrKeyReused):
		return &refusal{http.StatusUnprocessableEntity, err.Error() + "; give each request its own " + keyHeader}
	case errors.Is(err, connectors.ErrRecordRefused):
		return badBody(fmt.Errorf("%w: the rows and their headers do not fit one batch of the log", errTooLarge))
	case err != nil: // the engine shows the cause, which is not the sender's business
		return &refusal{http.StatusServiceUnavailable, "the rows cannot be stored now; send them again"}
	}
	return nil
}

// requestPart returns the part by which the intake recognizes the repeats of a request.
func requestPart(key string, body []byte) connectors.IntakePart {
	keySum, bodySum := sha256.Sum256([]byte(key)), sha256.Sum256(body)
	return connectors.IntakePart{Name: []byte(connector.IntakeRequestPart), Value: slices.Concat(keySum[:connector.RequestKeyBytes], bodySum[:connector.RequestContentBytes])}
}

// decodeBody decompresses and decodes a request's body.
func (h *handler) decodeBody(r *http.Request, body []byte) ([]byte, *refusal) {
	var err error
	switch strings.ToLower(r.Header.Get("Content-Encoding")) {
	case "", "identity":
	case "gzip":
		body, err = gunzip(body, h.maxBody)
	default:
		return nil, &refusal{http.StatusUnsupportedMediaType, "Content-Encoding must be gzip or absent"}
	}
	if err == nil {
		body, err = h.body.decode(body)
	}
	if err == nil && len(body) == 0 {
		err = errors.New("it is empty")
	}
	return body, badBody(err)
}

func gunzip(body []byte, limit int64) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return readAtMost(r, limit)
}

// badBody returns nil for nil.
func badBody(err error) *refusal {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errTooLarge):
		return &refusal{http.StatusRequestEntityTooLarge, "the body is " + err.Error()}
	}
	return &refusal{http.StatusBadRequest, "the body cannot be read: " + err.Error()}
}

func (h *handler) parts(header http.Header) (parts []connectors.IntakePart) {
	for _, stored := range h.headers {
		if values := header[stored.name]; len(values) > 0 {
			parts = append(parts, connectors.IntakePart{Name: stored.part, Value: []byte(values[0])})
		}
	}
	return parts
}
