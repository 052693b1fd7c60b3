package lake

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

// maxSampled limits the objects among which a sample is chosen.
const maxSampled = 5000

// sample returns a recent object that matches, if there is any.
func sample(ctx context.Context, store Store, p *Pattern) (newest Object, ok bool, err error) {
	matches := 0
	err = store.List(ctx, p, func(o Object) bool {
		if o.Size > 0 && p.Match(o.Key) {
			if matches++; !o.Modified.Before(newest.Modified) {
				newest = o
			}
		}
		return matches < maxSampled
	})
	return newest, matches > 0, err
}

// check lists the objects and compares one with the declaration. If that one is damaged, the pipeline may
// have passed it, or its writer may not have finished.
func (p *sourcePlan) check(ctx context.Context, env connectors.Env) error {
	s, err := p.open(env, nil)
	if err != nil {
		return err
	}
	defer s.Close()
	o, ok, err := sample(ctx, s.store, s.pattern)
	switch {
	case err != nil:
		return fmt.Errorf("list %s: %w", s.name(), err)
	case !ok: // only a first run can tell that this is a mistake
		s.logger.Warn("nothing matches the pattern yet", "pattern", s.name())
		return nil
	}
	r := newObjectReader(s, connectors.Split{}, position{})
	defer r.Close()
	if err = r.enter(ctx, o); err != nil {
		err = r.explain(s.store.Name(o.Key), err)
	}
	if _, unreadable := errors.AsType[unreadableError](err); unreadable || errors.Is(err, ErrChanged) {
		return nil
	}
	return err
}

// Describe returns the format and schema of a recent object, with the columns in its folders' names.
func Describe(ctx context.Context, store Store, p *Pattern) (*connectors.Description, error) {
	o, ok, err := sample(ctx, store, p)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", store.Name(p.text), err)
	} else if !ok {
		return nil, noMatch(store.Name(p.text))
	}
	name := store.Name(o.Key)
	d, err := describeObject(ctx, store, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	d.Notes = append(d.Notes, fmt.Sprintf("The schema is that of %s.", name))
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
	return nil, &connectors.SetupError{Problem: "it holds no schema, as Parquet and Avro files do",
		Fix: "if it is text, download it, run `millrace create` on the copy, and replace `file:` with this URL under `s3:`"}
}
