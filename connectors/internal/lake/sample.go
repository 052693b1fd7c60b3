package lake

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

// maxSampled limits the objects among which a sample is chosen.
const maxSampled = 5000

// sample returns a recent object that matches, and how many do, up to maxSampled.
func sample(ctx context.Context, store Store, p *Pattern) (newest Object, matches int, err error) {
	err = store.List(ctx, p, func(o Object) bool {
		if o.Size > 0 && p.Match(o.Key) {
			if matches++; !o.Modified.Before(newest.Modified) {
				newest = o
			}
		}
		return matches < maxSampled
	})
	return newest, matches, err
}

// check lists the objects and compares one with the declaration. If that one is damaged, the pipeline may
// have passed it, or its writer may not have finished.
func (p *sourcePlan) check(ctx context.Context, env connectors.Env) error {
	s, err := p.open(env, nil)
	if err != nil {
		return err
	}
	defer s.Close()
	o, matches, err := sample(ctx, s.store, s.pattern)
	switch {
	case err != nil:
		return fmt.Errorf("list %s: %w", s.name(), err)
	case matches == 0 && !s.follow: // a mistake, unless earlier runs have read what is now gone
		return &connectors.PassableError{Err: noMatch(s.name())}
	case matches == 0:
		s.logger.Warn("nothing matches the pattern yet", "pattern", s.name())
		return nil
	}
	r := newObjectReader(s, connectors.Split{}, position{})
	defer r.Close()
	if err = r.enter(ctx, o); err != nil {
		err = r.explain(s.store.Name(o.Key), err)
	}
	switch _, unreadable := errors.AsType[unreadableError](err); {
	case errors.Is(err, ErrChanged), unreadable && s.follow && s.unsettled(o):
		return nil
	case unreadable:
		return &connectors.PassableError{Err: err}
	}
	return err
}

// Describe returns the format and schema of a recent object, with the columns in its folders' names.
func Describe(ctx context.Context, store Store, p *Pattern) (*connectors.Description, error) {
	o, matches, err := sample(ctx, store, p)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", store.Name(p.text), err)
	} else if matches == 0 {
		return nil, noMatch(store.Name(p.text))
	}
	return describeSample(ctx, store, p, o, matches)
}

// Describe is like the function Describe, but returns nil if the path leads to no file with a schema. Reading
// it as text then finds out why.
func (l Local) Describe(ctx context.Context, path string) (*connectors.Description, error) {
	p, err := l.Pattern(path)
	if err != nil {
		return nil, nil
	}
	o, matches, err := sample(ctx, l, p)
	if err != nil || matches == 0 {
		return nil, ctx.Err()
	}
	d, err := describeSample(ctx, l, p, o, matches)
	if errors.Is(err, errNoSchema) || errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	return d, err
}

func describeSample(ctx context.Context, store Store, p *Pattern, o Object, matches int) (*connectors.Description, error) {
	name := store.Name(o.Key)
	d, err := describeObject(ctx, store, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if d.Several = matches > 1; o.Key != p.text {
		d.Notes = append(d.Notes, fmt.Sprintf("The schema is that of %s.", name))
	}
	columns := d.Schema.Columns
	for _, v := range folderValues(o.Key) {
		if d.Schema.Find(v.name) == nil {
			columns = append(slices.Clip(columns), columnar.Column{Name: v.name, Type: columnar.Type{Kind: columnar.String, Nullable: true}})
			d.Notes = append(d.Notes, fmt.Sprintf("Column %s is in the names of folders, and can also be declared as a number or a timestamp.", v.name))
		}
	}
	d.Schema, err = columnar.NewSchema(columns...)
	return d, err
}

func describeObject(ctx context.Context, store Store, o Object) (*connectors.Description, error) {
	content, err := store.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	head := make([]byte, min(o.Size, 16))
	if n, err := content.ReadAt(head, 0); n < len(head) {
		return nil, err
	}
	for _, f := range codec.List() {
		if f.DescribeFile != nil && f.Magic != "" && strings.HasPrefix(string(head), f.Magic) {
			schema, err := f.DescribeFile(codec.File{ReaderAt: content, Size: o.Size})
			return &connectors.Description{Format: f.Name, Schema: schema}, err
		}
	}
	return nil, errNoSchema
}

var errNoSchema = &connectors.SetupError{Problem: "it holds no schema, as Parquet and Avro files do",
	Fix: "if it is text, download it, run `millrace create` on the copy, and replace `file:` with this URL under `s3:`"}
