package lifecycle

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/spec"
)

// The source `feed` stands for all that have an intake and one owner. Its other side is a file of lines, and
// its cursor a byte offset, so the model may expect each row once. It loses its connection at random.

func init() {
	connectors.RegisterSource(&connectors.SourceSpec{
		Name: "feed", Formats: []string{"json"}, Default: "json",
		Fields: append([]spec.Field{{Name: "path", Type: spec.String, Primary: true}}, connectors.IntakeFields...),
		Plan: func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
			return topic.PlanIntake(in, connectors.SourcePlan{Intake: &connectors.IntakePlan{Receive: feed(in.Config.Get("path").Text).receive}})
		},
	})
}

// drawFeeds gives some streams an intake in place of their topic. A pipeline that is shared keeps its last topic.
func (d *drawer) drawFeeds() {
	for i, s := range d.pipeline.sources {
		loses := slices.ContainsFunc(d.history, func(e event) bool {
			gap, ok := e.(retentionGap)
			return ok && string(gap) == s.name
		})
		needed := d.pipeline.workers > 0 && !slices.ContainsFunc(d.pipeline.sources[i+1:], func(o source) bool { return o.connector == "topic" })
		if s.connector == "topic" && !s.table && s.splits == 1 && !loses && !needed && !d.oneIn(3) {
			d.pipeline.sources[i].connector = "feed"
		}
	}
}

type feed string

func (f feed) receive(ctx context.Context, env connectors.Env, to connectors.Intake) error {
	env.Health().Outage(nil)
	for {
		at, _ := strconv.Atoi(string(to.Cursor()))
		text, err := os.ReadFile(filepath.Join(env.Dir, string(f)))
		if err != nil {
			return err
		}
		var records []connectors.IntakeRecord
		for line := range bytes.Lines(text[at:]) {
			if bytes.HasSuffix(line, []byte("\n")) && (records == nil || rand.N(4) > 0) {
				records, at = append(records, connectors.IntakeRecord{Value: line}), at+len(line)
				continue
			}
			break
		}
		switch {
		case records == nil:
			err = wait.For(ctx, 100*time.Millisecond)
		case rand.N(20) == 0:
			err = connectors.Transient(errors.New("the connection is lost"))
		default:
			err = to.Append(ctx, records, strconv.AppendInt(nil, int64(at), 10))
		}
		if err != nil {
			return err
		}
	}
}
