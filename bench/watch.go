package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console"
)

// watching compares a pipeline that a console page watches with one that nobody does. The page
// gets statistics, a tap on the source, the sink's results and rejected rows, all at once.
type watching struct {
	comparison
	edge string // the console's ID of the tapped edge
}

func (w watching) run(ctx context.Context, b *fixture) error {
	watched, same := w.comparison, &outputChecker{b: b}
	watched.watch = "rejected=true&results=sink.out&tap=" + w.edge
	return b.compareOnBids(ctx, contender{"watched", watched, same}, contender{"unwatched", w.comparison, same})
}

// watch serves a console and reads a pipeline's event stream over TCP until stop is called.
func (b *fixture) watch(g *dsl.Graph, p *engine.Pipeline, query string) (stop func() error, err error) {
	c := console.New(console.Options{})
	c.SetLog(console.Log{Cluster: b.session, Anonymous: true})
	ended := c.Show(g, p)
	server := httptest.NewServer(c)
	shutDown := func() {
		ended()
		c.Close()
		server.Close()
	}
	resp, err := server.Client().Get(server.URL + "/v1/pipelines/" + g.Name + "/events?" + query)
	if err != nil {
		shutDown()
		return nil, err
	}
	read := make(chan error, 1)
	go func() { read <- errors.Join(readEvents(resp), resp.Body.Close()) }()
	return func() error {
		shutDown()
		return <-read
	}, nil
}

// readEvents reads a stream to its end, and fails unless rows of the tap and results arrived.
func readEvents(resp *http.Response) error {
	if resp.StatusCode != http.StatusOK {
		problem, _ := io.ReadAll(resp.Body)
		return fmt.Errorf("watch: %s: %s", resp.Status, problem)
	}
	var event string
	hadRows := map[string]bool{}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		if name, ok := bytes.CutPrefix(lines.Bytes(), []byte("event: ")); ok {
			event = string(name)
		}
		hadRows[event] = hadRows[event] || bytes.Contains(lines.Bytes(), []byte(`"values":`))
	}
	if !hadRows["tap"] || !hadRows["results"] {
		return errors.Join(lines.Err(), fmt.Errorf("watch: want rows in the events tap and results, got %v", hadRows))
	}
	return lines.Err()
}
