package topic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/connectorenv"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/columnar"
)

// intakeRows is the maximum number of rows per Read.
const intakeRows = 4096

// ReceivedPart declares the part `time` of a source with an intake.
var ReceivedPart = connectors.Part{Name: timePart, Type: columnar.Type{Kind: columnar.Timestamp}, Doc: "when the row was received"}

// PlanIntake completes the plan of a source that appends to an intake, which is then read like any topic.
// p must have Intake.Receive, and the source must declare connectors.IntakeFields.
func PlanIntake(in connectors.SourceInput, p connectors.SourcePlan) (*connectors.SourcePlan, error) {
	d, err := planDecoding(in)
	if err != nil {
		return nil, err
	}
	p.Schema = d.row
	p.Changes = d.changes
	p.Guarantee = connectors.AtLeastOnce
	p.Intake.MaxBacklog, p.Intake.Keep = in.Config.Get("max_backlog").Int, in.Config.Get("keep").Duration
	own := p.Check
	if d.opens {
		p.Check = func(ctx context.Context, env connectors.Env) error {
			_, _, err := d.prepared(ctx, env.Codec(""), nil, codec.Check)
			if own != nil {
				err = errors.Join(err, own(ctx, env))
			}
			return err
		}
	}
	p.New = func(env connectors.Env, want []string) (connectors.Source, error) {
		reading, ok := connectors.Service[connector.IntakeReading](env)
		if !ok {
			return nil, fmt.Errorf("source %s has an intake, so only a running pipeline can read it", in.Name)
		}
		open := func(ctx context.Context, _ string) (codec.Decoder, *keyColumns, error) {
			return d.prepared(ctx, env.Codec(""), want, codec.Open)
		}
		return &intakeSource{IntakeReading: reading, byTopic: map[string]*source{}, create: func(topic string) *source {
			s := newSource(env.WithService(asHeaders(env.Record())), in.Name, topicname.Selection(topic), start{}, intakeRows, open)
			s.table, s.intake = in.Table, true
			return s
		}}, nil
	}
	return &p, nil
}

// asHeaders returns the parts of a topic's records that hold the parts of an intake's.
func asHeaders(names []string) (parts connectorenv.RecordParts) {
	for _, name := range names {
		if name != timePart {
			name = headersPart + "." + name
		}
		parts = append(parts, name)
	}
	return parts
}

// intakeSource reads an intake. A source is opened before its stable name is known, and so before
// the name of its topic is.
type intakeSource struct {
	connector.IntakeReading
	create func(topic string) *source

	mu      sync.Mutex
	byTopic map[string]*source // guarded by mu
}

// current returns the source of the topic that the intake has now.
func (s *intakeSource) current() *source {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := s.Topic()
	if s.byTopic[name] == nil {
		s.byTopic[name] = s.create(name)
	}
	return s.byTopic[name]
}

// Splits implements connectors.Source.
func (s *intakeSource) Splits(ctx context.Context) ([]connectors.Split, error) {
	return s.current().Splits(ctx)
}

// Open implements connectors.Source.
func (s *intakeSource) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	r, err := s.current().Open(ctx, split, pos)
	if err != nil {
		return nil, err
	}
	return intakeReader{r.(findingReader), s.IntakeReading}, nil
}

// Lag implements connectors.LagReporter.
func (s *intakeSource) Lag(ctx context.Context, positions map[connectors.Split][]byte) (map[connectors.Split]int64, error) {
	return s.current().Lag(ctx, positions)
}

// WaitingSince implements connector.AgeReporter.
func (s *intakeSource) WaitingSince(ctx context.Context, splits []connectors.Split) map[connectors.Split]time.Time {
	return s.current().WaitingSince(ctx, splits)
}

// FindEnds implements connector.EndFinder.
func (s *intakeSource) FindEnds(ctx context.Context, splits []connectors.Split) (connector.Reached, error) {
	return s.current().FindEnds(ctx, splits)
}

// Replay implements connectors.Replayer.
func (s *intakeSource) Replay(ctx context.Context, split connectors.Split, from, until []byte) (connectors.Reader, error) {
	return s.current().Replay(ctx, split, from, until)
}

// Extent implements connectors.Replayer.
func (s *intakeSource) Extent(ctx context.Context, split connectors.Split, until []byte) (connectors.Extent, error) {
	return s.current().Extent(ctx, split, until)
}

// Close implements connectors.Source.
func (s *intakeSource) Close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, src := range s.byTopic {
		err = errors.Join(err, src.Close())
	}
	return err
}

// intakeReader never reports the end while its source is disconnected, which would make it idle.
type intakeReader struct {
	findingReader
	intake connector.IntakeReading
}

// Read implements connectors.Reader.
func (r intakeReader) Read(ctx context.Context) (*connectors.Read, error) {
	got, err := r.findingReader.Read(ctx)
	if err == nil && !r.intake.Connected() {
		got.AtEnd, got.Loaded = false, got.Loaded || got.AtEnd
		got.AsOf = columnar.MinTime
	}
	return got, err
}

// NewFinder implements connector.FindingReader.
func (r intakeReader) NewFinder() connector.Finder { return keyless{r.findingReader.NewFinder()} }

// keyless hides the keys of an intake, which are not the sender's.
type keyless struct{ connector.Finder }

// Find implements connector.Finder.
func (f keyless) Find(ctx context.Context, offset int64, recent bool) (key, value []byte, ok bool) {
	_, value, ok = f.Finder.Find(ctx, offset, recent)
	return nil, value, ok
}

// takeKey handles and removes the key of an intake's record, and reports whether a row is left to decode.
func (r *reader) takeKey(rec *record.Record) bool {
	key := rec.Key
	rec.Key = nil
	if reason, ok := bytes.CutPrefix(key, []byte(connector.IntakeFaultPrefix)); ok {
		r.fail(rec, errors.New(string(reason)))
		return false
	}
	head, ok := bytes.CutPrefix(key, []byte(connector.IntakeHeadPrefix))
	if !ok || bytes.Equal(head, r.head) {
		return string(key) != connector.IntakeCursorKey
	}
	r.head = bytes.Clone(head)
	if _, _, err := codec.FramerOf(r.decoder).Head(r.head, true); err != nil {
		r.head = nil
		r.fail(rec, err)
		return false
	}
	return true
}
