package ask

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/query/versioned"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/operators/columnar"
)

// Query holds the parameters of a query.
type Query = question.Query

// Error is why a query has no answer.
type Error = question.Error

// Env is what a query can reach, and how it runs.
type Env struct {
	Cluster  client.Cluster // for topics
	Registry codec.Registry // can be nil
	Memory   *held.Store    // nil unless the process answers many queries
	Session  *Session       // nil unless a client of PostgreSQL has sent the query
	// Readable, if not nil, lists the only sources that a SELECT can read, each as PIPELINE:SINK.
	Readable []string

	TempDir       string // "" for the system's
	StateMemory   int64  // 0 for a pipeline file's own, or else DefaultMemory; sorting takes at most as much again
	DefaultMemory int64  // 0 for a pipeline's default
	// A query fails beyond these, unless they are 0. MaxSpillBytes is for sorting, whose file has no name.
	MaxRecords, MaxRows, MaxSpillBytes int64

	Follow   bool // keep reading until the context ends
	Thorough bool // guess from as much of a file as create does
	Typed    bool // the answer is for a format with types, so a column that is only shown needs one too
	Flags    bool // messages spell parameters as flags
	Form     bool // they spell them as the labels of the console's form

	Logger   *slog.Logger     // for the log's client; can be nil
	Progress func(read int64) // can be nil
	Note     func(string)     // if set, it gets each note as soon as that is known
	// Advise, if set, gets what to add to the message of a limit that the caller enforces. It is called before the query
	// reads a topic that is not held, and when the context ends the query.
	Advise func(Advice)

	read map[string]*outputs.Outputs // by pipeline; see outputsOf
}

// Summary describes an answer.
type Summary struct {
	Read, Rows, Skipped int64
	Notes               []string
	Time                string   // the source's time column, or ""
	Key                 []string // the columns that identify a row, if the answer has them all
	Durations           []string // the columns that hold lengths of time, in microseconds
	Range               Range
	DatesDiffer         bool // its windows are days or longer, and in UTC they begin on the day before
}

// Plan is a checked query. It runs once.
//
// Its source is guessed from a small sample, so that the answer comes at once. The guess never bends the answer:
//
//  1. A column has the same type in every answer. Codes such as 007 are text.
//  2. A row fails if a value does not fit, or if it has a notation or a member that could have changed the guess.
//  3. The first such row ends the run. A survey of the input then gives the final guess, and the query runs once more.
//  4. So it does before an answer grows too large to take back. A doubt that no row would report leads to the survey at once.
//  5. A query that follows or reads a pipe may be unable to start again. It fails only values that do not fit or would be altered.
//
// The plan of a SELECT has no source itself. It has a plan for each of its inputs, and one graph with the steps of all.
type Plan struct {
	q        Query
	env      Env
	settings question.Settings

	sql       *Statement // nil for a query by parameters
	selection *selection // nil unless this is the plan of sql as a whole
	several   bool       // this is one of several inputs of sql

	name     string        // of the source's node, or of the component
	file     []byte        // the pipeline file with the component
	source   *infer.Source // as guessed; nil for a component of a pipeline file
	topic    *topicInput   // nil unless source is a topic
	pipe     string        // see ReadFrom
	piped    bool          // the query runs, and one of its inputs is a pipe
	notes    []string      // those that hold whatever the guess is
	nullable []string      // the columns of a sink that rows were found to lack
	wholeRow string        // see showAsWritten
	readsAll bool          // no source may skip rows that the filters would drop

	facts     *infer.Survey  // nil before a survey
	surveyed  int64          // how many rows that could read
	exactWith map[int]string // see watchRounding
	allKeys   bool           // see buildWithAllKeys
	refusal   error          // why the query does not work with the guess that fits all rows; see correct

	// These are set by build.
	declared *infer.Source                 // source with the query's types, and the parts of records
	decoded  *infer.Source                 // declared as the graph has it
	unseen   map[string]notation.Set       // what the decoder watches for, to correct the guess; nil if it does not
	altered  map[string]notation.Set       // what it watches for instead, if the source is Live
	versions []versioned.Version           // nil unless the source is a sink
	rowsOf   func(dsl.Edge) question.Input // returns what the graph does not know of the source's rows
	chain    *question.Chain
	graph    *dsl.Graph
	times    *timeWatch
	totals   *infer.LiveTotals // nil unless sumsLive
	lacking  *lacking          // nil unless the source is a sink
	dropping *dropping         // nil unless the range has outdated provisional records
	undated  *atomic.Bool      // with a sieve: it has left out a record that lacks the time of a rewind's mark

	filteredBy []string // the key columns that the graph's keyFilter reads; nil if it has none
}

func newPlan(q Query, env Env) (*Plan, error) {
	env.Logger = cmp.Or(env.Logger, slog.New(slog.DiscardHandler))
	env.read = map[string]*outputs.Outputs{}
	if !env.Follow && env.Cluster != nil {
		env.Cluster = client.FailUnreadable(env.Cluster)
	}
	settings, err := q.Parse(time.Now())
	return &Plan{q: q, env: env, settings: settings, name: sourceName}, err
}

func (p *Plan) setZone(name string) (err error) {
	p.q.Zone = name
	p.settings, err = p.q.Parse(time.Now())
	return err
}

// Files plans a query of a file, a pattern or an S3 URL.
func Files(ctx context.Context, q Query, env Env) (*Plan, error) {
	p, err := newPlan(q, env)
	if err = cmp.Or(err, onlyForTopics(q)); err != nil {
		return nil, err
	}
	return p, p.openFiles(ctx)
}

func (p *Plan) openFiles(ctx context.Context) error {
	s, err := infer.FilesForQuery(ctx, connectors.Env{Logger: p.env.Logger}, p.q.Source, p.hints(), p.env.Thorough)
	if err != nil {
		return diagnosis.WithEncodingAdvice(p.blameOptions(err), p.nameEncoding)
	}
	return diagnosis.WithEncodingAdvice(p.guess(ctx, s), p.nameEncoding)
}

func onlyForTopics(q Query) error {
	switch {
	case q.Records:
		return question.Invalid("records", "it applies only to a topic or a pipeline's sink")
	case q.Skew != "":
		return question.Invalid("skew", "it applies only to a topic or a pipeline's sink")
	}
	return nil
}

// ReadFrom makes the plan read a pipe in place of a file that holds its beginning.
func (p *Plan) ReadFrom(pipe, file string) error {
	for _, in := range p.inputs() {
		in.piped = !p.env.Thorough
		if in.q.Source == file {
			in.pipe = pipe
		}
	}
	return p.build()
}

// Schema returns the columns of the answer. Run can change them.
func (p *Plan) Schema() *columnar.Schema { return p.chain.Answer }

// formLabels has those labels of the console's form that are not the parameter's name.
var formLabels = map[string]string{"time": "Time column", "skip-errors": "Skip rows that fail", "records": "Read a table's history"}

// spell returns a parameter as the user would write it. value is "" for a switch.
func (p *Plan) spell(name, value string) string {
	if name == "schema" && p.several {
		value = p.name + "." + value
	}
	label := cmp.Or(formLabels[name], strings.ToUpper(name[:1])+strings.ReplaceAll(name[1:], "-", " "))
	switch {
	case p.env.Form && value == "":
		return "“" + label + "”"
	case p.env.Form:
		return "“" + value + "” in the field " + label
	case !p.env.Flags:
		return name + "=" + cmp.Or(value, "true")
	case value == "":
		return "--" + name
	case name == "header":
		return "--header=" + value
	}
	return "--" + name + " " + shell.Quote(value)
}

// spellTypes returns the parameter schema for some of the source's columns, each as NAME: TYPE.
func (p *Plan) spellTypes(types ...string) string {
	separator := ", "
	if p.several {
		separator += p.name + "."
	}
	return p.spell("schema", strings.Join(types, separator))
}

// inputs returns the plans that read a source.
func (p *Plan) inputs() []*Plan {
	if p.selection != nil {
		return p.selection.inputs
	}
	return []*Plan{p}
}

func (p *Plan) notef(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}
