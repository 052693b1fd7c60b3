// Package icebergtest is an Iceberg REST catalog and an S3 store in memory, for tests and benchmarks. It shares no
// code with the sink, except the file formats. It checks no credentials.
package icebergtest

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"
)

// Server serves a catalog with the prefix "main" and the bucket "lake" at one URL. It is safe for concurrent use.
type Server struct {
	*httptest.Server

	mu         sync.Mutex
	intercept  Interceptor
	namespaces map[string]bool
	tables     map[string][]byte // their metadata, by names such as web.clicks
	objects    map[string][]byte // by URL
}

// An Interceptor answers a request. It may pass it on to the server.
type Interceptor func(w http.ResponseWriter, r *http.Request, server http.Handler)

// Start starts an empty server.
func Start() *Server {
	s := &Server{namespaces: map[string]bool{}, tables: map[string][]byte{}, objects: map[string][]byte{}}
	mux := http.NewServeMux()
	s.routeCatalog(mux)
	mux.HandleFunc("/lake/", s.serveObject)
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		intercept := s.intercept
		s.mu.Unlock()
		if intercept != nil {
			intercept(w, r, mux)
		} else {
			mux.ServeHTTP(w, r)
		}
	}))
	// A request that is canceled as it dials leaves an unused connection, which would stop virtual time for good.
	s.Config.ReadHeaderTimeout = 20 * time.Second
	s.Start()
	return s
}

// Options returns the keys of a sink that reach the server, as YAML without braces.
func (s *Server) Options() string {
	return fmt.Sprintf("catalog: %q, endpoint: %[1]q, access_key: testkey, secret_key: testsecret", s.URL)
}

// Intercept replaces the interceptor; nil removes it.
func (s *Server) Intercept(with Interceptor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.intercept = with
}

// Objects returns the store's content, by URL.
func (s *Server) Objects() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.objects)
}

// Put stores an object, or with nil removes it.
func (s *Server) Put(url string, content []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects[url] = content
	if content == nil {
		delete(s.objects, url)
	}
}

func (s *Server) object(url string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.objects[url]
}

func (s *Server) serveObject(w http.ResponseWriter, r *http.Request) {
	url := "s3:/" + r.URL.Path
	switch content := s.object(url); {
	case r.Method == http.MethodPut:
		content = make([]byte, max(r.ContentLength, 0))
		if _, err := io.ReadFull(r.Body, content); err != nil {
			panic(http.ErrAbortHandler)
		}
		s.Put(url, content)
	case r.Method == http.MethodDelete:
		s.Put(url, nil)
		w.WriteHeader(http.StatusNoContent)
	case content == nil:
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	default:
		http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader(content))
	}
}
