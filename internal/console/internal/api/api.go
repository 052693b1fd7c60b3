// Package api is what a resource of the console's JSON API is written against. A resource lists
// its routes, and each handler returns a value or an error:
//
//	api.Route{Pattern: "GET /v1/topics", Handle: func(r *api.Request) (any, error) {
//		return r.Client().ListTopics(r.Context())
//	}}
//
// Package console authenticates the caller before a handler runs. The brokers authorize.
package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
)

// maxBodyBytes has room for an offset reset of 20,000 partitions.
const maxBodyBytes = 1 << 20

// Route is one operation of the API.
type Route struct {
	// Pattern is a method and a path, as for http.ServeMux.
	Pattern string
	// Handle returns a value to send as JSON, nil for no content, Bytes, a Stream, or an http.Handler that
	// responds under a time limit of its own.
	Handle func(*Request) (any, error)
	// Readers admits the holders of read tokens. They get the rights of the process, so the route must
	// change nothing. The pages of allowed origins can call such a route too.
	Readers bool
}

// Bytes is a response that browsers download and never interpret.
type Bytes []byte

// Metrics is a response in Prometheus's text format.
type Metrics []byte

// Request is the request of an authenticated caller.
type Request struct {
	*http.Request
	Principal string
	// Reader means that the caller holds a read token.
	Reader bool
	// Cluster reaches the log with the caller's rights.
	Cluster client.Cluster
	// Unrestricted means that the caller has all the rights that this process has.
	Unrestricted bool
	// Borrowed means that Cluster has rights that the brokers have granted to the process, and not to the caller.
	Borrowed bool
	// Registry returns the schema registry with the caller's rights, or nil.
	Registry func() codec.Registry
}

// Viewer is what ACLs match. Callers that are the same Viewer see the same.
type Viewer struct{ Principal, Host string }

// Viewer returns who the caller is.
func (r *Request) Viewer() Viewer {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return Viewer{r.Principal, host}
}

// Client returns a new client of r.Cluster.
func (r *Request) Client() *client.Client { return client.New(r.Cluster, client.Options{}) }

// Decode reads the body, a single JSON value without unknown fields, into v.
func (r *Request) Decode(v any) error {
	d := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxBodyBytes))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if err == nil {
		if _, err = d.Token(); err == io.EOF {
			return nil
		}
		err = errors.New("text follows the JSON value")
	}
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return Errorf(http.StatusRequestEntityTooLarge, "the body exceeds the limit of %d bytes", large.Limit)
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("unexpected %s at byte %d", wrong.Value, wrong.Offset)
	} else if err == io.EOF {
		err = errors.New("it is empty")
	}
	return Errorf(http.StatusBadRequest, "invalid body: %.200s; see /v1/openapi.json", strings.TrimPrefix(err.Error(), "json: "))
}

// Int returns a query parameter between lo and hi, or def if it is absent.
func (r *Request) Int(name string, def, lo, hi int64) (int64, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return def, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < lo || n > hi {
		return 0, Errorf(http.StatusBadRequest, "%s is %.40q: use a whole number from %d to %d", name, text, lo, hi)
	}
	return n, nil
}

// Respond writes the result of a handler, other than a Stream or an http.Handler.
func Respond(w http.ResponseWriter, result any, err error) {
	if err != nil {
		Fail(w, err)
		return
	}
	switch v := result.(type) {
	case nil:
		w.WriteHeader(http.StatusNoContent)
	case Metrics:
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(v)
	case Bytes:
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Disposition", "attachment")
		_, _ = w.Write(v)
	default:
		writeJSON(w, http.StatusOK, "application/json", v)
	}
}

func writeJSON(w http.ResponseWriter, status int, contentType string, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		Fail(w, Errorf(http.StatusInternalServerError, "encode the response: %v", err))
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // fails only if the caller has left
}
