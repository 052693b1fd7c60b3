package registered

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// decoder reads each message by the schema that it names, or all by that of the option `file`.
type decoder struct {
	Reader
	options options
	typed   bool           // it has a codec.TypeColumn, so it expects records that lack columns
	keys    bool           // it reads the keys of messages
	plans   *Plans[Decode] // nil with a file
	bare    Decode         // with a file
}

var (
	_ codec.MessageDecoder = (*decoder)(nil)
	_ codec.Opener         = (*decoder)(nil)
)

func (l *Language) newDecoder(schema *columnar.Schema, want []string, cfg spec.Config) (codec.Decoder, error) {
	o, err := l.options(cfg)
	if err != nil {
		return nil, err
	}
	r, err := l.NewReader(schema, want, cfg)
	if err != nil {
		return nil, err
	}
	return &decoder{Reader: r, options: o, typed: schema.Index(codec.TypeColumn) >= 0}, nil
}

// Open implements codec.Opener.
func (d *decoder) Open(ctx context.Context, env codec.Env) error {
	pinned, known, err := d.check(ctx, env)
	if err != nil {
		return err
	}
	d.keys = env.Key
	if d.options.file != "" {
		if d.bare, err = d.Plan(pinned, pinned); err != nil {
			return d.unusable(pinned, err)
		}
		return nil
	}
	watch, followed := &subjectWatch{Registry: env.Registry, language: d.options.Language, subject: d.options.subjectIn(env)}, &known
	watch.versions.Store(followed)
	if _, follows := d.Reader.(Follower); follows && watch.subject != "" {
		env.Registry = watch
	}
	d.plans = NewPlans(env.Registry, watch.subject, func(writer *codec.Schema) (Decode, error) {
		if writer.Type != d.options.Type {
			return nil, fmt.Errorf("it is for the format %s, not %s", formatOf(writer), d.options.Name)
		}
		if current := watch.versions.Load(); current != followed {
			followed = current
			d.follow(*current)
			d.plans.forget()
		}
		return d.Plan(writer, pinned)
	})
	return nil
}

func (d *decoder) follow(versions []*codec.Schema) {
	if f, ok := d.Reader.(Follower); ok {
		f.Follow(versions)
	}
}

// Check implements codec.Opener. It also warns of the columns that the subject's latest version lacks.
func (d *decoder) Check(ctx context.Context, env codec.Env) error {
	pinned, known, err := d.check(ctx, env)
	if err != nil || len(known) == 0 || env.Logger == nil || d.typed {
		return err
	}
	last := known[len(known)-1]
	faults, _ := d.Faults(last) // an unusable version fails its records
	if columns := Missing(faults); len(columns) > 0 && (pinned == nil || pinned.ID == last.ID) {
		env.Logger.Warn(d.options.describe(last) + lacks(columns) + "; " + absentAdvice)
	}
	return nil
}

// check compares the columns with the schemas that the options name. It returns the pinned one, if any, and
// the subject's versions.
func (d *decoder) check(ctx context.Context, env codec.Env) (pinned *codec.Schema, own []*codec.Schema, err error) {
	o := &d.options
	if pinned, err = o.pinned(ctx, env); err != nil {
		return nil, nil, err
	}
	subject := o.subjectIn(env)
	if o.file != "" {
		return pinned, nil, d.checkColumns([]*codec.Schema{pinned}, o.describe(pinned))
	} else if subject == "" {
		return nil, nil, nil
	}
	all, err := versions(ctx, env.Registry, subject)
	switch own = o.own(all); {
	case err != nil:
	case len(own) > 0:
		d.follow(own)
		err = d.checkColumns(own, "every version of subject "+subject)
	case len(all) > 0:
		err = otherType(all[len(all)-1])
	case o.subject != "":
		err = &codec.SetupError{Problem: "the registry has no subject " + subject, Fix: "register it, or correct the option subject"}
	}
	return pinned, own, err // without versions, no producer has started yet, or they name their subjects otherwise
}

// checkColumns reports the columns that none of the schemas can give. Each would otherwise be null or
// an error in every row, most likely for a typo.
func (d *decoder) checkColumns(schemas []*codec.Schema, where string) error {
	var always map[string]string
	var unusable error
	for _, s := range slices.Backward(schemas) {
		faults, err := d.Faults(s)
		if err != nil {
			unusable = d.unusable(s, err)
			continue
		}
		if always == nil {
			always = faults
		}
		maps.DeleteFunc(always, func(column, _ string) bool { return faults[column] == "" })
		if len(always) == 0 {
			return nil
		}
	}
	if always == nil {
		return unusable
	}
	var errs []error
	for _, column := range slices.Sorted(maps.Keys(always)) {
		fix := "declare a type that holds it"
		if always[column] == NoField {
			fix = "correct the name in the source's schema, or remove it"
		}
		errs = append(errs, &codec.SetupError{Problem: fmt.Sprintf("column %s cannot be read from %s: the field %s", column, where, always[column]), Fix: fix})
	}
	return errors.Join(errs...)
}

func (d *decoder) unusable(s *codec.Schema, err error) error {
	return &codec.SetupError{Problem: fmt.Sprintf("%s cannot be read: %v", d.options.describe(s), err), Fix: "correct the schema, or the format's options"}
}

// DecodeMessage implements codec.MessageDecoder.
func (d *decoder) DecodeMessage(ctx context.Context, m *codec.Message) error {
	data, header := m.Value, m.ValueSchema
	if d.keys {
		data, header = m.Key, m.KeySchema
	}
	if d.plans == nil {
		if d.bare == nil {
			return notOpened(d.options.Name)
		}
		return d.bare(nil, data)
	}
	id, tail, payload, err := codec.Unframe(data, header)
	if err != nil {
		return fmt.Errorf("%w; the option file reads messages without one", err)
	}
	decode, err := d.plans.Get(ctx, id)
	if err != nil {
		return err
	}
	return decode(tail, payload)
}

// Decode implements codec.Decoder.
func (d *decoder) Decode(value []byte) error {
	return d.DecodeMessage(context.Background(), &codec.Message{Key: value, Value: value})
}

// Warning implements codec.Warner.
func (d *decoder) Warning() string {
	if w, ok := d.Reader.(codec.Warner); ok {
		return w.Warning()
	}
	return ""
}

func notOpened(format string) error {
	return &codec.SetupError{Problem: "the connector has not opened its format " + format, Fix: "it must call codec.Open before the first row"}
}
