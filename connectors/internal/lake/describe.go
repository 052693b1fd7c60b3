package lake

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// How many objects are opened for a description. In a store each takes a request or two.
const (
	describedFiles      = 200
	describedObjects    = 16
	describedExtensions = 8 // further ones, each for being the first with its extension
)

var errNoSchema = noSchemaError{&connectors.SetupError{Problem: diagnosis.ErrNoSchema.Error(),
	Fix: "if it is text, download it, run `millrace create` on the copy, and replace `file:` with this URL under `s3:`"}}

// noSchemaError is a SetupError that a query can recognize, to guess the columns instead.
type noSchemaError struct{ *connectors.SetupError }

func (e noSchemaError) Unwrap() []error { return []error{e.SetupError, diagnosis.ErrNoSchema} }

// Describe returns the format of the objects, and a schema that reads those of all ages, with the columns in their
// folders' names. narrowed is set if the source needs that pattern in place of p, to pass over other objects.
func Describe(ctx context.Context, store Store, p *glob.Pattern) (d *connectors.Description, narrowed string, err error) {
	objects, err := sample(ctx, store, p)
	if err != nil {
		return nil, "", fmt.Errorf("list %s: %w", store.Name(p.String()), err)
	} else if len(objects) == 0 {
		return nil, "", noMatch(store.Name(p.String()))
	}
	return describe(ctx, store, p, objects, describedObjects)
}

// Describe is like the function Describe, but returns nil if the path leads to no file with a schema. Reading
// it as text then finds out why. A narrowed pattern is the option `path`.
func (l Local) Describe(ctx context.Context, path string) (*connectors.Description, error) {
	p, err := l.Pattern(path)
	if err != nil {
		return nil, nil
	}
	objects, err := sample(ctx, l, p)
	if err != nil || len(objects) == 0 {
		return nil, ctx.Err()
	}
	d, narrowed, err := describe(ctx, l, p, objects, describedFiles)
	if errors.Is(err, errNoSchema) || errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	if narrowed != "" {
		d.Options = []connectors.Option{{Name: "path", Value: narrowed}}
	}
	return d, err
}

// description collects what some objects say about themselves.
type description struct {
	connectors.Description
	store    Store
	format   *codec.Format // of the newest container
	variants []variant     // the newest first
	own      []Object      // in the format
	others   []Object
}

// variant is an open object, whose schema no newer one has.
type variant struct {
	Content
	file   codec.File
	schema *columnar.Schema
}

func describe(ctx context.Context, store Store, p *glob.Pattern, objects []Object, most int) (_ *connectors.Description, narrowed string, err error) {
	d := &description{store: store}
	defer d.close()
	for _, o := range spread(objects, most) {
		if err := d.add(ctx, o); err != nil {
			return nil, "", fmt.Errorf("%s: %w", store.Name(o.Key), err)
		}
	}
	if d.format == nil {
		return nil, "", fmt.Errorf("%s: %w", store.Name(objects[0].Key), errNoSchema)
	}
	if len(d.others) > 0 {
		narrowed = d.narrow(p)
	}
	if narrowed != "" {
		objects = slices.DeleteFunc(objects, func(o Object) bool { return path.Ext(o.Key) != path.Ext(d.own[0].Key) })
	}
	switch {
	case len(d.variants) > 1:
		d.notef("The files differ in their columns. The schema reads all %d that were compared, of %d.", len(d.own), len(objects))
	case len(d.own) < len(objects)-len(d.others):
		d.notef("The schema is that of %d of the %d files, such as %s.", len(d.own), len(objects), store.Name(d.own[0].Key))
	}
	d.Format, d.Several = d.format.Name, len(objects) > 1
	d.Schema, err = columnar.NewSchema(d.withFolders(p, objects, mergeVariants(d.variants, d.allRead))...)
	return &d.Description, narrowed, err
}

// spread picks about n objects at even distances, with the first and the last, and some of each extension.
func spread(objects []Object, n int) (picked []Object) {
	step, extensions := (len(objects)+n-1)/n, map[string]bool{}
	for i, o := range objects {
		extension := path.Ext(o.Key)
		if i%step == 0 || i == len(objects)-1 || !extensions[extension] && len(extensions) < describedExtensions {
			picked, extensions[extension] = append(picked, o), true
		}
	}
	return picked
}

func (d *description) add(ctx context.Context, o Object) error {
	content, err := d.store.Open(ctx, o)
	if err != nil {
		return err
	}
	v := variant{Content: content}
	if v.file, v.schema, err = d.schemaOf(content, o.Size); v.schema == nil {
		d.others = append(d.others, o)
		return errors.Join(err, content.Close())
	}
	d.own = append(d.own, o)
	if slices.ContainsFunc(d.variants, func(newer variant) bool { return newer.schema.Equal(v.schema) }) {
		return content.Close()
	}
	d.variants = append(d.variants, v)
	return nil
}

// schemaOf returns no schema for an object that is no container, or of another format than a newer one.
func (d *description) schemaOf(content Content, size int64) (file codec.File, _ *columnar.Schema, err error) {
	head, err := readEnd(content, min(size, 16), 16)
	if err != nil {
		return file, nil, err
	}
	for _, f := range codec.List() {
		if f.DescribeFile == nil || f.Magic == "" || !strings.HasPrefix(string(head), f.Magic) || d.format != nil && d.format != f {
			continue
		}
		end, err := withTail(content, size)
		if err != nil {
			return file, nil, err
		}
		d.format, file = f, codec.File{ReaderAt: end, Size: size}
		schema, err := f.DescribeFile(file)
		return file, schema, err
	}
	return file, nil, nil
}

// allRead reports whether the format can read the columns from every variant.
func (d *description) allRead(columns *columnar.Schema) bool {
	return !slices.ContainsFunc(d.variants, func(v variant) bool {
		r, err := d.format.OpenFile(v.file, columns, nil, spec.Config{})
		return err != nil || r.Close() != nil
	})
}

// narrow returns a pattern without the other objects, or "" if their extension does not tell them apart.
func (d *description) narrow(p *glob.Pattern) string {
	extension, other := path.Ext(d.own[0].Key), d.store.Name(d.others[0].Key)
	has := func(o Object) bool { return path.Ext(o.Key) == extension }
	narrowed, ok := withExtension(p, extension)
	if !ok || slices.ContainsFunc(d.others, has) || slices.ContainsFunc(d.own, func(o Object) bool { return !has(o) }) {
		d.notef("%s is no file of the format %s, and stops the run; move it away, or narrow the pattern.", other, d.format.Name)
		return ""
	}
	d.notef("Only the %s files are read, and not others such as %s.", extension, other)
	return narrowed
}

// withFolders adds the columns that only the folders of the objects have.
func (d *description) withFolders(p *glob.Pattern, objects []Object, columns []columnar.Column) []columnar.Column {
	seen := map[string]bool{}
	for _, o := range objects {
		for _, v := range folderValues(o.Key) {
			if seen[v.name] {
				continue
			}
			seen[v.name] = true
			switch {
			case !slices.ContainsFunc(columns, func(c columnar.Column) bool { return topName(c) == v.name }):
				columns = append(columns, columnar.Column{Name: v.name, Type: columnar.Type{Kind: columnar.String, Nullable: true}})
				d.notef("Column %s is in the names of folders, and can also be declared as a number, date or timestamp.", v.name)
			case v.end > spelledBytes(p, o.Key):
				d.notef("Column %s is in the files and in the names of folders, whose values replace those of the files.", v.name)
			}
		}
	}
	return columns
}

func (d *description) notef(format string, args ...any) {
	d.Notes = append(d.Notes, fmt.Sprintf(format, args...))
}

func (d *description) close() {
	for _, v := range d.variants {
		_ = v.Close() // it was only read
	}
}
