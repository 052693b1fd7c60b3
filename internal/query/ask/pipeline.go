package ask

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/text/yamltext"
	"github.com/millrace/millrace/operators/spec"
)

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// Pipeline returns a pipeline file that prints the same rows. It is not for a plan that reads a pipeline file.
// It fails for a query that no pipeline can have.
func (p *Plan) Pipeline() (string, error) { return p.pipeline(false) }

// pipeline is Pipeline, whose sink can be a topic instead. A pipeline has stricter rules than a query, so it lints the file.
func (p *Plan) pipeline(toTopic bool) (string, error) {
	if p.inputs() == nil {
		return "", question.Errorf(question.BadQuery, "a pipeline needs a source, and this query reads none")
	}
	var text string
	if p.selection != nil {
		text = p.selectText(toTopic, false)
	} else {
		text = p.stepsText(toTopic)
	}
	_, err := p.lint(text)
	if faults, ok := errors.AsType[spec.Errors](err); ok && faults[0].Rule == "sql-keep-rows" {
		text = p.selectText(toTopic, true)
		_, err = p.lint(text)
	}
	if err != nil {
		return "", refusal("a pipeline cannot have this query", err)
	}
	return text, nil
}

// lint reads a pipeline file as the command lint does. The text is a user's, so it gets no file, and no variable but
// those of the guessed sources.
func (p *Plan) lint(text string) (*dsl.Graph, error) {
	return dsl.Parse("the pipeline", []byte(text), dsl.Catalog{Getenv: (&selection{inputs: p.inputs()}).getenv})
}

// refusal returns the first of lint's errors, or any other error, after the words of what.
func refusal(what string, err error) *Error {
	if faults, ok := errors.AsType[spec.Errors](err); ok {
		return question.Errorf(question.BadQuery, "%s: %s", what, faults[0].Msg).WithHint(faults[0].Hint)
	}
	return question.Errorf(question.BadQuery, "%s: %v", what, err)
}

// stepsText returns the file for a query by parameters.
func (p *Plan) stepsText(toTopic bool) string {
	w := pipelineWriter{Plan: p, last: p.name, windows: p.q.Window != "" && p.declared.Key == nil}
	for _, s := range p.chain.Steps {
		w.step(s)
	}
	unsorted := ""
	if p.q.Order != nil || p.q.Limit != "" && p.settings.Limit > 0 {
		unsorted = "  # A pipeline has no final order or limit. Apply them when you query its sink, or see: millrace list top\n"
	}
	source := "  " + p.name + ":\n" + yamltext.Indent(w.sourceText(), 4)
	name := w.pipelineName()
	return p.fileText(name, source, w.operators.String(), sinkText(name, w.last, unsorted, toTopic))
}

// sinkText returns a pipeline's sink. The charts of a topic sort it, so only a printed one has the comment unsorted.
func sinkText(pipeline, from, unsorted string, toTopic bool) string {
	text := "  answer:\n    from: " + from + "\n    "
	if toTopic {
		return text + "topic: " + pipeline + "-answer\n"
	}
	return unsorted + text + "stdout: {} # or topic: NAME, which queries and charts can read\n"
}

// fileText returns a pipeline file with the entries of its three sections.
func (p *Plan) fileText(name, sources, operators, sinks string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Choose a name before the first run. Files with the same name share their state.\npipeline: %s\n", name)
	if p.settings.Zone.String() != "UTC" {
		fmt.Fprintf(&b, "zone: %s\n", yamltext.Scalar(p.q.Zone))
	}
	if p.q.SkipErrors {
		b.WriteString("on_error: drop\n")
	}
	for _, in := range p.inputs() {
		in.writeDifferences(&b)
	}
	b.WriteString("\nsources:\n" + sources)
	if operators != "" {
		b.WriteString("\noperators:\n" + operators)
	}
	return b.String() + "\nsinks:\n" + sinks
}

// writeDifferences names the records of a sink that only a query can leave out or decode.
func (p *Plan) writeDifferences(b *strings.Builder) {
	if sink := p.sink(); sink != nil && sink.Since != nil {
		b.WriteString("# Unlike the query, this also reads what the sink wrote before it changed. Set start to the time of that change.\n")
	}
	if sink := p.sink(); sink != nil && sink.Rewinds != nil {
		b.WriteString("# Unlike the query, this also reads the results that a rewind has written again, so some can count twice.\n")
	}
	if t := p.topic; t != nil && t.dropped != nil && t.sink.Key == nil {
		b.WriteString("# Unlike the query, this also reads the results that a later run has outdated, so some can count twice.\n")
	}
	if t := p.topic; t != nil && t.versions != nil {
		b.WriteString("# Unlike the query, this reads older records with the sink's present columns and format, which they may not fit.\n")
	}
}

// pipelineWriter writes the steps of a chain as YAML.
type pipelineWriter struct {
	*Plan
	operators strings.Builder
	last      string // the component that the next one reads
	windows   bool   // window becomes a real one; a table can only have it as a key
	timed     bool   // an aggregate depends on the order of rows
}

func (w *pipelineWriter) pipelineName() string {
	source := cmp.Or(w.pipe, w.q.Source)
	name := filepath.Base(source)
	if w.topic == nil {
		name, _, _ = strings.Cut(name, ".")
	}
	return withChecksum(name, source, w.q.Schema, w.q.Time, w.q.Zone, w.q.Records, w.operators.String())
}

// withChecksum returns a pipeline's name. It differs between questions, or one would continue from the other's state.
func withChecksum(name string, parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return strings.TrimLeft(fmt.Sprintf("%.80s_query_%x", notInName.ReplaceAllString(strings.ToLower(name), "_"), sum[:3]), "_")
}

func (w *pipelineWriter) sourceText() string {
	s := *w.declared
	s.Changes = w.topic != nil && w.topic.byRecordKey && s.Key == nil
	switch column, text := w.chain.TimeColumn, w.chain.Time; {
	case !w.windows && !w.timed:
		s.Time = nil
	case text == "":
		s.Time = nil
		return s.YAML() + "event_time: {arrival: true}\n"
	case s.Format == "lines" && s.Time != nil && column == s.FreeName("time"): // a field, made from the guessed time
	default:
		s.SetTime(column, text)
	}
	if w.topic != nil && w.canSeek() {
		s.Start = w.seekTime()
	}
	if s.LeavesOutMisfits() {
		return s.YAML() + "on_error: drop # totals and names do not fit the schema\n"
	}
	if w.q.Records {
		return s.YAML() + "on_error: drop # a tombstone has no row\n"
	}
	return s.YAML()
}

func (w *pipelineWriter) step(s question.Step) {
	switch s.Verb {
	case "":
		w.timed = w.timed || s.Name == question.TimedStep
	case "filter":
		w.operator(s.Name, "filter: "+yamltext.Expression(strings.TrimSpace(s.Config.Get("where").Text))+"\n")
	case "set":
		w.operator(s.Name, "set:\n"+entriesText(s.Config.Get("columns").Map, "  "))
	case "aggregate":
		w.operator(s.Name, "aggregate:\n"+yamltext.Indent(w.aggregateText(s.Config), 2))
	case "map":
		if w.q.Select != nil || !w.q.Groups() && w.declared.Record != nil || w.recordsPresence() {
			w.operator(s.Name, "map:\n"+entriesText(w.chain.Selected, "  ")+w.keyText(s))
		}
	}
}

func (w *pipelineWriter) operator(name, text string) {
	fmt.Fprintf(&w.operators, "  %s:\n    from: %s\n%s", yamltext.Key(name), w.last, yamltext.Indent(text, 4))
	w.last = name
}

func (w *pipelineWriter) aggregateText(config spec.Config) (text string) {
	by := config.Get("by")
	for i, name := range by.Names {
		switch computed := slices.IndexFunc(by.Map, func(e spec.Entry) bool { return e.Key == name.Text }); {
		case i == 0 && w.windows:
		case computed >= 0:
			text += entriesText(by.Map[computed:computed+1], "  - ")
		default:
			text += "  - " + yamltext.Scalar(name.Text) + "\n"
		}
	}
	if text != "" {
		text = "by:\n" + text
	}
	if w.windows {
		zone := ""
		if w.settings.Zone.String() != "UTC" {
			zone = ", zone: " + yamltext.Scalar(w.q.Zone)
		}
		text += "window: {tumbling: " + strings.TrimSpace(w.q.Window) + zone + "}\n" // truncate has accepted it as a length
	}
	return text + "compute:\n" + entriesText(config.Get("compute").Map, "  ")
}

// keyText returns the entries of a map for those columns of a table's key that the query does not select.
func (w *pipelineWriter) keyText(selected question.Step) (text string) {
	for i, column := range w.chain.Key {
		if hidden := column - len(w.Schema().Columns); hidden >= 0 {
			name := w.chain.Table.Key[i]
			for w.Schema().Index(name) >= 0 {
				name += "_"
			}
			value := selected.Config.Get("columns").Map[len(w.chain.Selected)+hidden].Value
			text += "  " + yamltext.Key(name) + ": " + yamltext.Expression(value.Text) + " # a sink needs the table's key\n"
		}
	}
	return text
}

func entriesText(entries []spec.Entry, indent string) (text string) {
	for _, e := range entries {
		text += indent + yamltext.Key(e.Key) + ": " + yamltext.Expression(e.Value.Text) + "\n"
	}
	return text
}
