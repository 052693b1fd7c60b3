package soak

import (
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// lossPeriod is the number of answers of which a lossy store loses one.
const lossPeriod = 7

// store is MinIO behind a proxy, which loses or delays the answers to requests that MinIO has carried out.
type store struct {
	*rig.Store
	lossy                atomic.Bool
	answers, lostUploads atomic.Int64
	delay                atomic.Pointer[delay]
}

// delay holds back the answers to the uploads of some keys.
type delay struct {
	keys    *regexp.Regexp
	holding atomic.Bool
	end     chan struct{}
}

// startStore starts the store of all nodes that the test starts afterwards.
func startStore(t *testing.T) *store {
	s := &store{Store: rig.StartMinIO(t)}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Address})
	proxy.ModifyResponse, proxy.ErrorLog = s.disturb, log.New(io.Discard, "", 0)
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	return s
}

func (s *store) disturb(answer *http.Response) error {
	r := answer.Request
	uploaded := r.Method == http.MethodPut && answer.StatusCode == http.StatusOK
	if d := s.delay.Load(); d != nil && uploaded && d.keys.MatchString(r.URL.Path) {
		d.holding.Store(true)
		select {
		case <-d.end:
		case <-r.Context().Done():
		}
		return nil
	}
	if !s.lossy.Load() || s.answers.Add(1)%lossPeriod != 0 {
		return nil
	}
	if uploaded {
		s.lostUploads.Add(1)
	}
	return errors.New("lost")
}
