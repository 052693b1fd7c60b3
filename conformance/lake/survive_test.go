//go:build unix

package lake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// detour is a proxy that can keep one PUT from the store, until the test lets it arrive.
type detour struct {
	address       string
	hold          atomic.Bool
	held, release chan struct{}
	answered      chan int
}

func newDetour(t *testing.T, to string) *detour {
	d := &detour{held: make(chan struct{}), release: make(chan struct{}), answered: make(chan int, 1)}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: to})
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut || !d.hold.CompareAndSwap(true, false) {
			proxy.ServeHTTP(w, r)
			return
		}
		body, _ := io.ReadAll(r.Body)
		close(d.held)
		select {
		case <-d.release:
		case <-t.Context().Done():
			return
		}
		late, answer := r.WithContext(context.WithoutCancel(r.Context())), httptest.NewRecorder()
		late.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(answer, late)
		d.answered <- answer.Code
		w.WriteHeader(answer.Code)
	}))
	t.Cleanup(server.Close)
	d.address = server.Listener.Addr().String()
	return d
}

// resumesWithinAnObject kills a worker that has committed a part of an object, and cannot get the rest.
func resumesWithinAnObject(t *testing.T, s *store) {
	const rows = "select id, md5(id::varchar) as text from range(300000) t(id)"
	node, proxy := rig.StartNode(t), httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Address})
	var stalled atomic.Bool
	via := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var from, to int
		if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &from, &to); err == nil && from > 1<<20 && to-from > 1<<20 && stalled.Load() {
			<-r.Context().Done()
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(via.Close)
	for format, options := range map[string]string{"parquet": "compression uncompressed", "csv": "header"} {
		dir := t.TempDir()
		s.must("query", fmt.Sprintf("copy (%s) to '%s/in' (format %s, %s)", rows, dir, format, options))
		s.must("upload", s.Address, dir+"/in", "lake/large/"+format)
		stalled.Store(true)
		worker := node.Run(t, fmt.Sprintf(`pipeline: large-%s
sources:
  in: {s3: {url: "s3://lake/large/%[1]s", endpoint: %q}, format: %[1]s, schema: {id: int64, text: string}}
sinks:
  out: {from: in, directory: {path: %[3]s/out, roll: {every: 100ms}}}`, format, via.URL, dir))
		rig.Until(t, func() error {
			return s.compare("True", "select count(*) between 1 and 299999 from %s", filesIn(dir+"/out"))
		})
		worker.Kill()
		stalled.Store(false)
		if worker.Start(); worker.Wait() != nil {
			t.Fatal("the second run failed")
		}
		s.expectSame("from "+filesIn(dir+"/out"), rows)
	}
}

// survives runs numbered rows into the store, and from there into a directory. Both pipelines are killed, and
// frozen until a successor has committed, and the store restarts under them.
func survives(t *testing.T, s *store) {
	node, dir, via := rig.StartNode(t), t.TempDir(), newDetour(t, s.Address)
	start := func(worker, address string) []*rig.Process {
		flags := []string{"--worker", worker, "--session-timeout", "6s"}
		return []*rig.Process{node.Run(t, fmt.Sprintf(`pipeline: up
sources:
  in: {generate: {rate: 5000, fields: [{name: id, kind: sequence}, {name: who, kind: name, count: 1000}]}}
sinks:
  out: {from: in, s3: {url: "s3://lake/flow", endpoint: "http://%s", partition_by: {k: id %% 2}, roll: {every: 1s}}}`, address), flags...),
			node.Run(t, fmt.Sprintf(`pipeline: down
sources:
  in: {%s, schema: {id: int64, who: string, k: int64}}
sinks:
  out: {from: in, directory: {path: %s, partition_by: {k: k}, roll: {every: 300ms}}}`, s.verb("flow", "follow: true, every: 200ms, readers: 2"), dir), flags...)}
	}
	each := func(workers []*rig.Process, do func(*rig.Process)) {
		for _, w := range workers {
			do(w)
		}
	}
	// advance waits for rows that were not yet in the store to arrive in the directory.
	advance := func() {
		t.Helper()
		var stored string
		rig.Until(t, func() (err error) {
			if _, err = s.try("load", s.Address, "lake/flow", "stored"); err == nil {
				stored, err = s.try("query", "select max(id) from stored")
			}
			return err
		})
		rig.Until(t, func() error { return s.compare("True", "select max(id) > %s + 5000 from %s", stored, filesIn(dir)) })
	}

	first := start("first", via.address)
	advance()
	each(first, (*rig.Process).Kill)
	each(first, (*rig.Process).Start)
	advance()
	s.Restart()
	advance()

	via.hold.Store(true)
	<-via.held
	each(first, (*rig.Process).Freeze)
	second := start("second", s.Address)
	advance()
	close(via.release)
	if status := <-via.answered; status != http.StatusPreconditionFailed {
		t.Errorf("the store answered the replaced worker with %d", status)
	}
	each(first, (*rig.Process).Wake)
	advance()

	err := errors.Join(first[0].Stop(syscall.SIGTERM), second[0].Stop(syscall.SIGTERM))
	stored := s.copyOf("flow")
	s.expect("True", "select count(*) = count(distinct id) and count(*) = max(id) - min(id) + 1 and min(id) <= 1 and bool_and(k = id %% 2) from %s", stored)
	rig.Until(t, func() error {
		return s.compare("True", "select (select count(*) from %s) >= (select count(*) from %s)", filesIn(dir), stored)
	})
	if err := errors.Join(err, first[1].Stop(syscall.SIGTERM), second[1].Stop(syscall.SIGTERM)); err != nil {
		t.Error(err)
	}
	s.expectSame("select id, who, k from "+filesIn(dir), "select id, who, k from "+stored)
}
