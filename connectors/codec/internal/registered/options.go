package registered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/operators/spec"
)

const latest = "latest"

var fields = []spec.Field{
	{Name: "subject", Type: spec.String, Example: "orders-value",
		Doc: "the subject in the registry; defaults to the topic's name and `-value`"},
	{Name: "version", Type: spec.Int, Values: []string{latest}, Min: "1", Max: "2147483647", Example: "3",
		Doc: "a version of the subject, or `latest` at each start. A sink writes it and registers nothing. A source takes from it the defaults of fields that a record lacks"},
	{Name: "file", Type: spec.String,
		Doc: "a file with the schema, for messages that name none. No registry is used"},
	{Name: "zone", Type: spec.Zone, Example: "Europe/Berlin",
		Doc: "the time zone of dates and of times without one; defaults to the pipeline's"},
	fit.TimeFormat,
}

// Zone returns the option `zone`.
func Zone(cfg spec.Config) *time.Location { return cmp.Or(cfg.Values["zone"].Zone, time.UTC) }

// Derives reports whether a sink with these options makes its schema from its columns.
func Derives(cfg spec.Config) bool { return !cfg.Values["version"].Set && !cfg.Values["file"].Set }

// options name the schemas of a source or sink.
type options struct {
	*Language
	subject string // "" for the topic's
	version int    // 0 if none is pinned
	file    string
}

func (l *Language) options(cfg spec.Config) (options, error) {
	version, file := cfg.Values["version"], cfg.Values["file"]
	o := options{Language: l, subject: cfg.Values["subject"].Text, version: int(version.Int), file: file.Text}
	if version.Text == latest {
		o.version = codec.Latest
	}
	if o.file != "" && (o.subject != "" || o.version != 0) {
		e := spec.Errorf(file.Pos, "format", "with file, format %s uses no registry, so it takes neither subject nor version", l.Name)
		e.Hint = "remove file if the messages name their schemas, and otherwise the other two"
		return o, e
	}
	return o, nil
}

// subjectIn returns the subject, or "" if there is none.
func (o *options) subjectIn(env codec.Env) string {
	if o.subject == "" && env.Topic != "" {
		return env.Subject()
	}
	return o.subject
}

func (o *options) noSubject() error {
	return &codec.SetupError{
		Problem: "format " + o.Name + " has no topic to name its subject after",
		Fix:     fmt.Sprintf("write format: {%s: {subject: NAME}}", o.Name),
	}
}

// pinned returns the schema that `file` or `version` names, or nil.
func (o *options) pinned(ctx context.Context, env codec.Env) (*codec.Schema, error) {
	subject := o.subjectIn(env)
	switch {
	case o.file != "":
		return o.loadFile(env.Dir)
	case env.Registry == nil:
		return nil, &codec.SetupError{Problem: "format " + o.Name + " needs a schema registry, and the run has none", Fix: "pass --registry URL"}
	case o.version == 0:
		return nil, nil
	case subject == "":
		return nil, o.noSubject()
	}
	s, err := env.Registry.Version(ctx, subject, o.version)
	switch {
	case errors.Is(err, codec.ErrNoSubject):
		version := "version"
		if o.version != codec.Latest {
			version += fmt.Sprint(" ", o.version)
		}
		return nil, &codec.SetupError{Problem: fmt.Sprintf("subject %s has no %s", subject, version), Fix: "register it, or correct the options subject and version"}
	case err != nil:
		return nil, err
	case s.Type != o.Type:
		return nil, otherType(s)
	}
	return s, nil
}

func (o *options) loadFile(dir string) (*codec.Schema, error) {
	path := o.file
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	s, err := o.load(path)
	if err != nil {
		return nil, &codec.SetupError{Problem: fmt.Sprintf("read the schema %s: %v", o.file, err), Fix: "correct the file, or the option file"}
	}
	return s, nil
}

// versions returns the versions of a subject; none if it does not exist.
func versions(ctx context.Context, r codec.Registry, subject string) ([]*codec.Schema, error) {
	all, err := r.Versions(ctx, subject)
	if errors.Is(err, codec.ErrNoSubject) {
		return nil, nil
	}
	return all, err
}

func otherType(s *codec.Schema) error {
	return &codec.SetupError{Problem: fmt.Sprintf("subject %s holds schemas of type %s", s.Subject, s.Type), Fix: "use the format " + formatOf(s)}
}

// describe names a schema that the options have led to.
func (o *options) describe(s *codec.Schema) string {
	if o.file != "" {
		return "the schema " + o.file
	}
	return fmt.Sprintf("version %d of subject %s", s.Version, s.Subject)
}
