// Package upgradesteps applies the changelog's upgrade steps to the pipeline file of a release, as a user would who wants
// the same results as before.
package upgradesteps

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	_ "github.com/millrace/millrace/connectors/builtin"
	"github.com/millrace/millrace/dsl"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/spec"
)

// Latest names the last release. Its files already state the options of event time and `changes` that all earlier releases supplied.
const Latest = "v0.4.0"

// insertion is text to put before a character of the file, which is counted from 1.
type insertion struct {
	line, column int
	text         string
}

// Apply returns a release's pipeline file after the steps of all later releases. It only inserts text, so that tests can
// edit the result as they would the original.
func Apply(release, pipeline string) (string, error) {
	return apply(release, "pipeline.yaml", pipeline)
}

func apply(release, path, pipeline string) (string, error) {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(pipeline), &document); err != nil || len(document.Content) == 0 {
		return pipeline, err
	}
	all := countsIn(&document, strings.Split(pipeline, "\n"))
	if sources := value(document.Content[0], "sources"); sources != nil && release != Latest {
		for i := 1; i < len(sources.Content); i += 2 {
			all = slices.Concat(all, stepsOf(sources.Content[i]), changesOf(sources.Content[i], sources))
		}
	}
	pipeline = insert(pipeline, all)
	if err := yaml.Unmarshal([]byte(pipeline), &document); err != nil {
		return "", err
	}
	return insert(pipeline, lookupsOf(path, pipeline, value(document.Content[0], "operators"))), nil
}

func insert(pipeline string, all []insertion) string {
	slices.SortFunc(all, func(a, b insertion) int { return cmp.Or(b.line-a.line, b.column-a.column) })
	lines := strings.Split(pipeline, "\n")
	for _, in := range all {
		line := []rune(lines[in.line-1])
		lines[in.line-1] = string(line[:in.column-1]) + in.text + string(line[in.column-1:])
	}
	return strings.Join(lines, "\n")
}

// ApplyToFiles rewrites a release's files in a directory that match any of the patterns.
func ApplyToFiles(release, dir string, patterns ...string) error {
	for _, pattern := range patterns {
		names, err := fs.Glob(os.DirFS(dir), pattern)
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := applyToFile(release, filepath.Join(dir, name)); err != nil {
				return fmt.Errorf("apply the upgrade steps to %s: %w", name, err)
			}
		}
	}
	return nil
}

func applyToFile(release, path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	upgraded, err := apply(release, path, string(text))
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(upgraded), 0o644)
}

// lookupsOf returns the `lookup: true` of each join for which lint asks. Only planning can tell streams from tables.
func lookupsOf(path, pipeline string, operators *yaml.Node) (all []insertion) {
	_, err := dsl.Parse(path, []byte(pipeline), dsl.Catalog{ReadFile: dsl.ReadFile})
	faults, _ := errors.AsType[spec.Errors](err)
	for i := 1; operators != nil && i < len(operators.Content); i += 2 {
		name := operators.Content[i-1].Value
		if slices.ContainsFunc(faults, func(e *spec.Error) bool { return e.Rule == "join-kind" && strings.HasPrefix(e.Msg, name+" ") }) {
			all = append(all, prepend(value(operators.Content[i], "join"), "lookup: true"))
		}
	}
	return all
}

// changesOf returns the `changes: inserts` that a stream of a database or of polls lacks.
func changesOf(source, sources *yaml.Node) []insertion {
	const inserts = "changes: inserts"
	owner := source // of the connection
	if from := value(source, "from"); from != nil {
		name, _, _ := strings.Cut(from.Value, ".")
		owner = cmp.Or(value(sources, name), source)
	}
	for _, verb := range []string{"postgres", "mysql", "http_poll"} {
		switch options := value(source, verb); {
		case value(owner, verb) == nil || value(source, "table") != nil:
		case options == nil:
			return []insertion{prepend(source, verb+": {"+inserts+"}")}
		case options.Kind == yaml.ScalarNode:
			quote, length := "'", len([]rune(options.Value))
			if options.Style != 0 { // it has its own quotes
				quote, length = "", length+2
			}
			return []insertion{
				{options.Line, options.Column, "{" + inserts + ", url: " + quote},
				{options.Line, options.Column + length, quote + "}"},
			}
		case value(options, "changes") == nil && value(options, "tables") == nil:
			return []insertion{prepend(options, inserts)}
		}
	}
	return nil
}

// stepsOf returns what a source lacks of event time.
func stepsOf(source *yaml.Node) []insertion {
	time, isTable := value(source, "event_time"), value(source, "table") != nil
	mayLag := isTable && value(source, "file") == nil
	switch {
	case time == nil && mayLag:
		return []insertion{prepend(source, "event_time: {idle: 1s}")}
	case time == nil || value(time, "arrival") != nil:
		return nil
	}
	idle, silence := value(time, "idle"), value(time, "on_silence")
	var options []string
	if value(time, "out_of_order") == nil {
		options = append(options, "out_of_order: 0s")
	}
	if mayLag && idle == nil && (silence == nil || silence.Value != "wait") {
		options = append(options, "idle: 1s")
	}
	if silence == nil && (idle == nil || idle.Value != "never") {
		options = append(options, "on_silence: advance")
	}
	if !isTable && value(time, "max_ahead") == nil {
		options = append(options, "max_ahead: unlimited")
	}
	if time.Kind == yaml.ScalarNode {
		return []insertion{
			{time.Line, time.Column, "{field: "},
			{time.Line, time.Column + len([]rune(time.Value)), ", " + strings.Join(options, ", ") + "}"},
		}
	}
	return []insertion{prepend(time, options...)}
}

// prepend returns the insertion that puts entries before the first one of a mapping.
func prepend(mapping *yaml.Node, entries ...string) insertion {
	first := mapping.Content[0]
	in, separator := insertion{line: first.Line, column: first.Column}, ", "
	if mapping.Style&yaml.FlowStyle == 0 {
		separator = "\n" + strings.Repeat(" ", first.Column-1)
	}
	for _, entry := range entries {
		in.text += entry + separator
	}
	return in
}

// value returns the value of a key in a mapping, or nil.
func value(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; mapping.Kind == yaml.MappingNode && i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	return nil
}
