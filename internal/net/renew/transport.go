package renew

import (
	"crypto/tls"
	"net/http"
	"sync"
)

// Transport is an http.RoundTripper whose connections follow the files of a TLS.
type Transport struct {
	TLS *TLS
	// Template is cloned for each configuration. Its IdleConnTimeout ends the connections that were busy at a renewal.
	Template *http.Transport

	mu      sync.Mutex
	config  *tls.Config
	current *http.Transport // nil before the first request
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	current, replaced := t.use(t.TLS.Config())
	if replaced != nil {
		replaced.CloseIdleConnections()
	}
	response, err := current.RoundTrip(r)
	return response, t.TLS.Outcome(err)
}

// CloseIdleConnections is that of http.Transport.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	current := t.current
	t.mu.Unlock()
	if current != nil {
		current.CloseIdleConnections()
	}
}

// use returns the transport of a configuration, and the one that it has just replaced, if any.
func (t *Transport) use(config *tls.Config) (current, replaced *http.Transport) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if config != t.config {
		replaced = t.current
		t.config, t.current = config, t.Template.Clone()
		t.current.TLSClientConfig = config.Clone()
	}
	return t.current, replaced
}
