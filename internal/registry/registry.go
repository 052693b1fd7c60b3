// Package registry is a schema registry with Confluent's REST API, for Avro, Protobuf and JSON Schema. It
// keeps its state in the topic _schemas, and opens no listener:
//
//	r := registry.New(cluster, logger)
//	go http.Serve(listener, r.Handler(registry.Access{Anonymous: true}))
//
// Any number of registries can serve one log. They have no contexts, metadata or rules.
package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/registry/internal/catalog"
	"github.com/millrace/millrace/internal/registry/internal/store"
)

// Topic holds the registry's state. Its writers use the transactional ID of the same name.
const Topic = store.Topic

// requestTimeout bounds a request's wait for the log. It exceeds the longest delay of a throttled login.
const requestTimeout = 20 * time.Second

// Registry serves the schemas of one log. It is safe for concurrent use, runs nothing in the background
// and needs no closing.
type Registry struct {
	store *store.Store
	mux   *http.ServeMux
}

// New returns the registry of a log. cluster needs the rights to create, read and write Topic. The logger may be nil.
func New(cluster client.Cluster, logger *slog.Logger) *Registry {
	r := &Registry{store: store.New(client.New(cluster, client.Options{Logger: logger}), logger), mux: http.NewServeMux()}
	for pattern, op := range operations {
		r.mux.HandleFunc(pattern, func(w http.ResponseWriter, req *http.Request) {
			result, err := r.call(req, op)
			respond(w, result, err)
		})
	}
	return r
}

// Foreign reports whether another registry writes the topic. This one then only reads it, until it is told
// to take over.
func (r *Registry) Foreign(ctx context.Context) (bool, error) {
	c, err := r.store.Read(ctx)
	return err == nil && c.Foreign(), err
}

// DeleteSubject soft-deletes a subject, if it has versions. Its schemas stay readable by ID.
func (r *Registry) DeleteSubject(ctx context.Context, subject string) error {
	return r.store.Update(ctx, func(c *catalog.Catalog) ([]catalog.Record, error) {
		if _, err := c.Versions(subject, false); err != nil {
			return nil, nil
		}
		_, records, err := c.DeleteSubject(subject, false)
		return records, err
	})
}

// Handler returns the API for clients on the network.
func (r *Registry) Handler(a Access) http.Handler {
	g := &gate{Access: a}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
		defer cancel()
		if who, err := g.admit(req.WithContext(ctx)); err != nil {
			respond(w, nil, err)
		} else {
			defer httpguard.Authorized(req)()
			r.serve(w, req, who)
		}
	})
}

// Transport returns the API for a client in this process, which has the ACLs of caller. A nil caller has
// all rights.
func (r *Registry) Transport(caller client.Cluster) http.RoundTripper {
	return transport{r, &rights{principal: "the user", cluster: caller}}
}

type rightsKey struct{}

func (r *Registry) serve(w http.ResponseWriter, req *http.Request, who *rights) {
	ctx, cancel := context.WithTimeout(context.WithValue(req.Context(), rightsKey{}, who), requestTimeout)
	defer cancel()
	req = req.WithContext(ctx)
	req.URL = withoutFinalSlash(*req.URL)
	r.mux.ServeHTTP(w, req)
}

// withoutFinalSlash turns /subjects/ into /subjects, as Confluent's registry does. An escaped slash is part of a subject.
func withoutFinalSlash(u url.URL) *url.URL {
	if escaped, ok := strings.CutSuffix(u.EscapedPath(), "/"); ok && escaped != "" {
		u.Path, u.RawPath = strings.TrimSuffix(u.Path, "/"), escaped
	}
	return &u
}

// call checks the caller's right to an operation on the subject in its path, and runs it.
func (r *Registry) call(req *http.Request, op operation) (any, error) {
	c := &call{Request: req, store: r.store, rights: req.Context().Value(rightsKey{}).(*rights), subject: req.PathValue("subject")}
	if c.subject != "" {
		if err := catalog.CheckSubject(c.subject); err != nil {
			return nil, err
		}
	}
	if op.needs != anyone {
		if err := c.rights.require(req.Context(), op.needs, c.subject); err != nil {
			return nil, err
		}
	}
	return op.run(c)
}

// rawText is a result that is sent as it is.
type rawText string

func respond(w http.ResponseWriter, result any, err error) {
	w.Header().Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if err != nil {
		refusal := explain(err)
		status := refusal.Code
		if status >= 1000 {
			status /= 100
		}
		if status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", `Basic realm="Millrace", charset="UTF-8"`)
		}
		w.WriteHeader(status)
		result = refusal
	}
	if text, ok := result.(rawText); ok {
		_, _ = io.WriteString(w, string(text))
		return
	}
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(result) // fails only if the client is gone
}

// Confluent's codes for what is no refusal of the catalog.
const (
	unauthorized = 40101
	forbidden    = 40301
	storeFailed  = 50001
	timedOut     = 50002
)

func explain(err error) *catalog.Error {
	if refusal, ok := errors.AsType[*catalog.Error](err); ok {
		return refusal
	}
	code := storeFailed
	switch {
	case errors.Is(err, client.ErrNotAuthorized):
		code = forbidden
	case errors.Is(err, client.ErrRecordTooLarge):
		code = catalog.TooLarge
	case errors.Is(err, context.DeadlineExceeded):
		code = timedOut
	}
	return &catalog.Error{Code: code, Message: err.Error()}
}

// transport calls the registry without a socket.
type transport struct {
	registry *Registry
	rights   *rights
}

func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	if req.Body == nil {
		req.Body = http.NoBody
	}
	defer req.Body.Close()
	w := &recorder{header: http.Header{}, status: http.StatusOK}
	t.registry.serve(w, req, t.rights)
	return &http.Response{StatusCode: w.status, Header: w.header, Body: io.NopCloser(&w.Buffer), ContentLength: int64(w.Len()), Request: req}, nil
}

type recorder struct {
	bytes.Buffer
	header http.Header
	status int
}

func (r *recorder) Header() http.Header    { return r.header }
func (r *recorder) WriteHeader(status int) { r.status = status }
