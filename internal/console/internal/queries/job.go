package queries

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/child"
	"github.com/millrace/millrace/internal/console/internal/logpipe"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// protocol must rise when a job, an outcome or a message of logpipe changes its meaning. Outside Linux,
// the child is whichever version has since replaced its parent's file.
const protocol = 7

// pastes has the routes that return the query itself, as text for a pipeline file.
var pastes = map[string]func(context.Context, ask.Query, ask.Env, ask.Axes) (*ask.Paste, error){"/pipeline": ask.AsPipeline, "/chart": ask.AsChart}

// job is what a child has to do.
type job struct {
	Protocol       int
	Query          ask.Query
	Extension      string // a key of contentTypes
	EscapeFormulas bool
	Form           bool       // see ask.Env
	Axes           ask.Axes   // of a key of pastes
	Statement      *Statement // nil unless a session has sent the query
	Readable       []string   // see ask.Env
	HasRegistry    bool
	HoldsNothing   bool // it needs the memory for itself
	Dir            string
	IndexDir       string // see held.Store
	Limits         Limits
	SortBytes      int64 // on disk
}

// outcome is a child's last message.
type outcome struct {
	Problem *api.Problem // nil if the answer is complete
	Fault   *ask.Error   // its cause, if that is the query
	Notes   []string
	Shape   Shape // of a statement
}

// description is the JSON of /v1/query, except its rows.
type description struct {
	Columns  []column  `json:"columns"`
	Time     string    `json:"time,omitempty"`
	Zone     string    `json:"zone"`
	Key      []string  `json:"key,omitempty"`
	Notes    []string  `json:"notes"`
	Range    ask.Range `json:"range"`
	Counts   counts    `json:"counts"`
	Pipeline string    `json:"pipeline"`
	// PipelineError is why Pipeline is empty.
	PipelineError string `json:"pipeline_error,omitempty"`
}

type column struct {
	pipeview.Column
	Duration bool `json:"duration,omitzero"`
}

type counts struct {
	Read    int64 `json:"read"`
	Skipped int64 `json:"skipped"`
	Rows    int64 `json:"rows"`
}

// Main returns at once unless args are those of a child. A child does jobs until its parent kills it.
func Main(args []string) {
	self, ok := child.Enter(args)
	if !ok {
		return
	}
	memory := held.NewStore(self.MemoryBytes / 2)
	logpipe.Work(os.Stdin, self.ToParent, func(ctx context.Context, text json.RawMessage, parent *logpipe.Client) any {
		var j job
		var result outcome
		err := json.Unmarshal(text, &j)
		if err == nil {
			self.Work(func() { err = j.do(ctx, parent, memory, &result) })
		}
		if err != nil {
			result.Problem = problemOf(err)
			result.Fault, _ = errors.AsType[*ask.Error](err)
		}
		return result
	})
	self.RemoveDir() // the parent has died
	os.Exit(1)
}

// do writes the answer's file, and sets what the outcome says of it.
func (j *job) do(ctx context.Context, parent *logpipe.Client, memory *held.Store, result *outcome) error {
	if j.Protocol != protocol {
		return api.Codef(http.StatusServiceUnavailable, "unavailable", "another version has replaced the server's program; restart the server")
	}
	env := ask.Env{
		Cluster: parent, Readable: j.Readable, TempDir: j.Dir, Logger: slog.Default(), Typed: j.Extension == ".parquet", Form: j.Form,
		StateMemory: j.Limits.MemoryBytes / 8, MaxRecords: j.Limits.Records, MaxRows: j.Limits.Rows, MaxSpillBytes: j.SortBytes,
	}
	if !j.HoldsNothing {
		env.Memory, memory.IndexDir = memory, j.IndexDir
		env.Advise = func(a ask.Advice) { parent.Advise(a) } // a second attempt keeps the advice of the first
	}
	if j.HasRegistry {
		env.Registry = struct{ codec.Registry }{parent} // connectors would take a service that is also a cluster for only that
	}
	f, err := os.Create(filepath.Join(j.Dir, answerFile))
	if err != nil {
		return err
	}
	file := &limitedFile{f: f, limit: j.Limits.AnswerBytes}
	if j.Statement != nil {
		err = j.Statement.answer(ctx, env, file, result)
	} else {
		err = j.answer(ctx, env, file, result)
	}
	return cmp.Or(err, f.Close())
}

// answer writes the body of a response.
func (j *job) answer(ctx context.Context, env ask.Env, file *limitedFile, result *outcome) error {
	if write := pastes[j.Extension]; write != nil {
		paste, err := write(ctx, j.Query, env, j.Axes)
		if err != nil {
			return err
		}
		return json.NewEncoder(file).Encode(paste)
	}
	plan, err := ask.Topic(ctx, j.Query, env)
	if err != nil {
		return err
	}
	summary, err := plan.Run(ctx, &answer{job: j, file: file})
	if err == nil && j.Extension == "" {
		return writeDescription(file, plan, summary)
	}
	result.Notes = summary.Notes
	return err
}

// writeDescription completes the object that has begun with the rows.
func writeDescription(w io.Writer, plan *ask.Plan, summary ask.Summary) error {
	d := description{
		Columns: []column{}, Time: summary.Time, Zone: plan.Zone(), Key: summary.Key, Notes: append([]string{}, summary.Notes...),
		Range: summary.Range, Counts: counts{summary.Read, summary.Skipped, summary.Rows},
	}
	for _, c := range pipeview.ColumnsOf(plan.Schema()) {
		d.Columns = append(d.Columns, column{c, slices.Contains(summary.Durations, c.Name)})
	}
	var err error
	if d.Pipeline, err = plan.Pipeline(); err != nil {
		d.PipelineError = err.Error()
	}
	object, err := json.Marshal(d)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, ",%s\n", object[1:])
	return err
}
