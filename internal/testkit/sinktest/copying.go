package sinktest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// copying plays the engine between a database and a sink.
type copying struct {
	*testing.T
	database
	target  CopyTarget
	schema  string
	options string // of the sink
	node    string
	random  *rand.Rand

	link      *dbcopy.Link
	sink      connectors.OutboxSink
	uid       connectors.UID
	outbox    []*columnar.Batch
	delivered int64
	plan      *connectors.OutboxPlan
	found     connectors.Finding
}

// restart begins another run.
func (c *copying) restart() {
	if c.sink != nil {
		_ = c.sink.Close()
	}
	c.link = &dbcopy.Link{Copy: &dbcopy.Copy{}, TakesOver: c.link != nil && c.link.TakesOver}
	env := c.target.Env.WithService(c.link)
	env.Pipeline, env.Node = c.schema, c.node
	plan, err := Plan(c.target.Spec, ManyTables, c.target.Sink(c.schema+".{table}", c.options))
	if err == nil {
		c.plan = plan.Outbox
		c.sink, err = c.plan.New(env)
	}
	if err != nil {
		c.Fatal(err)
	}
	for _, t := range c.tables {
		t.emit(dbcopy.Define)
	}
}

// startAfresh begins with an empty log, and so with other IDs.
func (c *copying) startAfresh() {
	c.tables, c.events = nil, nil
	c.outbox, c.delivered = nil, 0
	c.uid = connectors.NewUID()
	c.restart()
}

// settle delivers all events, and the snapshots that the sink asks for.
func (c *copying) settle() {
	c.Helper()
	c.settleWith(true)
}

// settleWith has runs crash only if troubled is set.
func (c *copying) settleWith(troubled bool) {
	c.Helper()
	for ; len(c.events) > 0; troubled = false {
		for events := range slices.Chunk(c.events, 1+c.random.IntN(3)) {
			var encoder dbcopy.Encoder
			for _, e := range events {
				encoder.Add(e)
			}
			c.outbox = append(c.outbox, encoder.Batch())
		}
		c.events = nil
		for c.delivered < int64(len(c.outbox)) {
			c.deliver(troubled && c.random.IntN(3) == 0)
		}
		c.takeSnapshots()
	}
}

func (c *copying) takeSnapshots() {
	for _, t := range c.tables {
		if c.link.Wanted(t.Table) {
			t.snapshot()
		}
	}
}

// deliver sends some records. With crash, an earlier run has ended at some answer over HTTP, or after the delivery.
func (c *copying) deliver(crash bool) {
	c.Helper()
	d := Delivery(c.outbox...)
	d.UID, d.Opened = c.uid, time.Now()
	d.From, d.To = c.delivered, min(d.To, c.delivered+1<<c.random.IntN(5))
	d.Target, d.Nonce = c.found.Target, fmt.Sprint(c.random.Uint32())
	if crash {
		ctx, cancel := context.WithCancel(c.Context())
		var answers atomic.Int32
		answers.Store(c.random.Int32N(24))
		_ = c.sink.Deliver(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotFirstResponseByte: func() {
			if answers.Add(-1) < 0 {
				cancel()
			}
		}}), d, nil)
		cancel()
		c.restart()
	}
	if err := c.sink.Deliver(c.Context(), d, nil); err != nil {
		c.Fatal(err)
	}
	c.delivered = d.To
	c.found, _ = c.plan.Verify(c.Context(), c.target.Env, connectors.Delivered{UID: c.uid, To: d.To})
}

// idle sends the empty delivery that a sink can ask for every minute.
func (c *copying) idle() {
	c.Helper()
	c.settle()
	if c.found.Behind {
		c.deliver(false)
	}
	c.takeSnapshots()
}

// read describes the target's tables, with or without what the source has dropped.
func (c *copying) read(dropped bool) map[string]string {
	hidden := func(name string, _ any) bool { return !dropped && strings.Contains(name, "__dropped") }
	tables := map[string]string{}
	for name, objects := range c.target.Read(c.schema) {
		rows := make([]map[string]any, len(objects))
		for i, object := range objects {
			if err := json.Unmarshal([]byte(object), &rows[i]); err != nil {
				c.Fatal(err)
			}
			maps.DeleteFunc(rows[i], hidden)
		}
		if !hidden(name, nil) {
			tables[name] = describe(rows)
		}
	}
	return tables
}

func (c *copying) expectEqual() {
	c.Helper()
	c.settle()
	got, want := c.read(false), map[string]string{}
	for _, t := range c.tables {
		want[t.Name] = t.String()
	}
	maps.DeleteFunc(got, func(name, _ string) bool {
		_, wanted := want[name]
		return !wanted && !c.target.Renames
	})
	if suspended := c.link.Report().Suspended; !maps.Equal(got, want) || suspended != nil {
		c.Fatalf("the target has\n%q, the source\n%q; suspended: %v", got, want, suspended)
	}
}

func (c *copying) expect(want map[string]string) {
	c.Helper()
	c.settle()
	if got := c.read(true); !maps.Equal(got, want) {
		c.Fatalf("the target has %q, want %q; suspended: %v", got, want, c.link.Report().Suspended)
	}
}

func (c *copying) expectSuspended(words string) {
	c.Helper()
	c.settle()
	if got := c.link.Report().Suspended; len(got) != 1 || !strings.Contains(got[0].String(), words) {
		c.Fatalf("suspended: %v, want %q", got, words)
	}
}
