package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// The sink `remote` stands for all that have an outbox. Its target is a database in memory, which moves a
// marker along with the rows. It fails, stalls and loses replies at random.

func init() {
	connectors.RegisterSink(&connectors.SinkSpec{
		Name: "remote", Tables: true, Formats: []string{"json"}, Default: "json", Plan: planRemote,
		Fields: []spec.Field{
			{Name: "table", Type: spec.String}, {Name: "writers", Type: spec.Int}, {Name: "rows", Type: spec.Int},
			{Name: "every", Type: spec.Duration}, {Name: "backlog", Type: spec.Int},
		},
	})
}

func planRemote(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	c := in.Config.Values
	return &connectors.SinkPlan{Target: c["table"].Text, Outbox: &connectors.OutboxPlan{
		Writers: int(c["writers"].Int), MaxRows: c["rows"].Int, Every: c["every"].Duration, MaxBacklog: c["backlog"].Int,
		New: func(env connectors.Env) (connectors.OutboxSink, error) {
			s, _ := connectors.Service[remoteSink](env)
			json, _ := codec.Lookup(in.Format.Name)
			encoder, err := json.NewEncoder(in.Schema, in.Format.Config)
			s.table, s.key, s.encoder = c["table"].Text, in.Key, encoder
			return s, err
		},
	}}, nil
}

// drawRemotes gives some sinks an outbox, and the history some outages.
func (d *drawer) drawRemotes() {
	if d.oneIn(2) {
		return
	}
	for i := range d.pipeline.sinks {
		if s := &d.pipeline.sinks[i]; s.connector != "stdout" && !d.oneIn(3) {
			s.connector = "remote"
			s.settings = fmt.Sprintf("writers: %d, rows: %d, every: %s, backlog: %d", 1+d.IntN(2), pick(d, 0, 5, 40), pick(d, "0s", "2s"), pick(d, 0, 0, 300))
		}
	}
	for range d.IntN(3) {
		d.history = slices.Insert(d.history, 1+d.IntN(len(d.history)), event(outage(pick(d, 5*time.Second, 50*time.Second))))
	}
}

// outage takes the database down. It may outlast a worker's attempt to deliver at its stop.
type outage time.Duration

func (o outage) String() string { return fmt.Sprintf("the database is down for %v", time.Duration(o)) }

func (o outage) play(w *world) {
	w.database.mu.Lock()
	defer w.database.mu.Unlock()
	w.database.downUntil = time.Now().Add(time.Duration(o))
}

type database struct {
	mu        sync.Mutex
	downUntil time.Time
	markers   map[string]int64 // by UID and partition
	tables    map[string][]message
}

var errUnavailable = connectors.Transient(errors.New("the database is unavailable"))

// write adds the messages of a delivery, unless it has them.
func (db *database) write(table string, d connectors.Delivery, messages []message) error {
	db.mu.Lock()
	defer db.mu.Unlock()
	partition := fmt.Sprint(d.UID, d.Partition)
	switch marker := cmp.Or(db.markers[partition], d.Start); {
	case time.Now().Before(db.downUntil) || rand.N(10) == 0:
		return errUnavailable
	case marker < d.From || marker > d.From && marker < d.To:
		return fmt.Errorf("a delivery has the offsets %d to %d, and the last one ended at %d", d.From, d.To, marker)
	case marker == d.From:
		db.markers[partition], db.tables[table] = d.To, append(db.tables[table], messages...)
	}
	if rand.N(10) == 0 {
		return errUnavailable // the reply is lost
	}
	return nil
}

func (db *database) read(table string) []message {
	db.mu.Lock()
	defer db.mu.Unlock()
	return slices.Clone(db.tables[table])
}

// remoteSink reaches the database through its worker's link, so that it can freeze with rows in hand.
type remoteSink struct {
	database *database
	link     *link

	table   string
	key     []spec.Value
	encoder codec.Encoder
}

// withRemote adds a worker's way to the database to its other services, if it has any.
type withRemote struct {
	others engine.Services
	sink   remoteSink
}

func (s withRemote) Extend(env connectors.Env) connectors.Env {
	if s.others != nil {
		env = s.others.Extend(env)
	}
	return env.WithService(s.sink)
}

func (s remoteSink) Deliver(ctx context.Context, d connectors.Delivery, _ func(connectors.RowID, error)) error {
	var messages []message
	for b, err := range d.Batches(ctx) {
		if err != nil {
			return err
		}
		for row := range b.Selected() {
			messages = append(messages, s.message(b.Batch, row))
		}
	}
	if rand.N(10) == 0 {
		_ = wait.For(ctx, rand.N(3*time.Second)) // a request that is on its way arrives all the same
	}
	if err := s.link.pass(true); err != nil {
		return connectors.Transient(err)
	}
	return s.database.write(s.table, d, messages)
}

func (s remoteSink) message(b *columnar.Batch, row int32) (m message) {
	for _, k := range s.key {
		m.key += strconv.Quote(b.Cols[b.Schema.Index(k.Text)].ValueStr(int(row)))
	}
	if b.Back == nil || !b.Back[row] {
		m.value = must(s.encoder.Encode(nil, b, row))
	}
	return m
}

func (remoteSink) Close() error { return nil }
