package registered

import (
	"context"
	"fmt"
	"strings"
	"unicode"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// encoder writes all rows in the one schema that Open has settled on.
type encoder struct {
	writer  Writer
	options options
	prefix  []byte // nil with a file
	encode  Encode
}

var _ codec.Opener = (*encoder)(nil)

func (l *Language) newEncoder(schema *columnar.Schema, cfg spec.Config) (codec.Encoder, error) {
	o, err := l.options(cfg)
	if err != nil {
		return nil, err
	}
	w, err := l.NewWriter(schema, cfg)
	if err != nil {
		return nil, err
	}
	return &encoder{writer: w, options: o}, nil
}

// Open implements codec.Opener.
func (e *encoder) Open(ctx context.Context, env codec.Env) error {
	s, derived, err := e.choose(ctx, env)
	if err == nil && s == nil {
		s, err = env.Registry.Register(ctx, e.options.subjectIn(env), e.options.Type, derived)
	}
	if err != nil {
		return err
	}
	if e.options.file == "" {
		e.prefix = codec.AppendFrame(nil, s.ID)
	}
	e.encode, err = e.plan(s, env)
	return err
}

// Check implements codec.Opener.
func (e *encoder) Check(ctx context.Context, env codec.Env) error {
	s, derived, err := e.choose(ctx, env)
	switch {
	case err != nil:
		return err
	case s == nil:
		return env.Registry.Compatible(ctx, e.options.subjectIn(env), e.options.Type, derived)
	}
	_, err = e.plan(s, env)
	return err
}

// choose returns the existing schema to write, or else the text of one to register.
func (e *encoder) choose(ctx context.Context, env codec.Env) (existing *codec.Schema, derived string, err error) {
	o := &e.options
	if existing, err = o.pinned(ctx, env); existing != nil || err != nil {
		return existing, "", err
	}
	subject := o.subjectIn(env)
	if subject == "" {
		return nil, "", o.noSubject()
	}
	all, err := versions(ctx, env.Registry, subject)
	if err != nil {
		return nil, "", err
	}
	if env.Key && len(all) > 0 {
		existing, err = e.keySchema(all)
		return existing, "", err
	}
	own := o.own(all)
	if derived, err = e.writer.Derive(typeName(subject), own); err != nil {
		return nil, "", &codec.SetupError{Problem: fmt.Sprintf("make a schema for subject %s: %v", subject, err), Fix: "change the sink's columns, or name another subject"}
	}
	if len(own) > 0 && own[len(own)-1].Text == derived { // it may have references, which a text does not
		return own[len(own)-1], "", nil
	}
	return nil, derived, nil
}

// keySchema returns the schema that a topic's keys have. Its ID is a part of each key, so with another
// one, equal keys would go to other partitions and compaction would keep both.
func (e *encoder) keySchema(versions []*codec.Schema) (*codec.Schema, error) {
	switch s := versions[0]; {
	case len(versions) > 1:
		return nil, &codec.SetupError{
			Problem: fmt.Sprintf("subject %s has %d versions, and each gives a key other bytes and another partition", s.Subject, len(versions)),
			Fix:     fmt.Sprintf("name the one that the topic's keys have: key_format: {name: %s, version: %d}", e.options.Name, s.Version),
		}
	case s.Type != e.options.Type:
		return nil, otherType(s)
	}
	return versions[0], nil
}

func (e *encoder) plan(s *codec.Schema, env codec.Env) (Encode, error) {
	encode, err := e.writer.Plan(s)
	if err == nil {
		return encode, nil
	}
	fix := "change the sink's columns, or name another schema"
	if env.Key {
		fix = "keep the key's columns, or write to a new topic: a new schema would move keys to other partitions"
	}
	return nil, &codec.SetupError{Problem: fmt.Sprintf("the columns do not suit %s: %v", e.options.describe(s), err), Fix: fix}
}

// Encode implements codec.Encoder.
func (e *encoder) Encode(dst []byte, b *columnar.Batch, row int32) ([]byte, error) {
	if e.encode == nil {
		return dst, notOpened(e.options.Name)
	}
	out, err := e.encode(append(dst, e.prefix...), b, row)
	if err != nil {
		return dst, err
	}
	return out, nil
}

// Header implements codec.Encoder.
func (*encoder) Header() []byte { return nil }

// typeName turns a subject into an identifier: ad-clicks-value becomes AdClicksValue.
func typeName(subject string) string {
	var name string
	for word := range strings.FieldsFuncSeq(subject, func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	if name == "" || unicode.IsDigit(rune(name[0])) {
		return "Row" + name
	}
	return name
}
