// Package s3 implements the source and sink `s3`, for Amazon S3 and stores with its API. It is the store
// under package lake, which reads and writes the objects.
package s3

import (
	"context"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/connectors/internal/s3conf"
	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/storage/objectstore"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	connectors.RegisterSource(naming.Builtin(sourceSpec))
	connectors.RegisterSink(naming.Builtin(sinkSpec))
}

//go:embed source.md
var sourceDoc string

// sourceSpec declares the source.
var sourceSpec = &connectors.SourceSpec{
	Name:    "s3",
	Summary: "Reads the objects of an S3 bucket, each once.",
	Doc:     sourceDoc,
	Fields: slices.Concat([]spec.Field{
		{Name: "url", Type: spec.String, Primary: true, Required: true, Example: "s3://lake/clicks/**.parquet", Doc: "an object, a folder, or a pattern with * ** ? [ ]"},
		{Name: "follow", Type: spec.Boolean, Doc: "keep reading the objects that appear"},
		{Name: "every", Type: spec.Duration, Default: "10s", Min: "100ms", Max: "24h", Doc: "how often to list the objects, with `follow` or for a table"},
		{Name: "readers", Type: spec.Int, Default: "1", Min: "1", Max: "64", Doc: "how many objects are read at the same time; it cannot change later"},
		textform.MaxLineField,
		textform.EncodingField,
	}, s3conf.Fields),
	FormatKinds: codec.Text | codec.Container,
	Default:     "parquet",
	FormatFor: func(cfg spec.Config, _ *columnar.Schema) string {
		return textform.ExtensionOf(cfg.Values["url"].Text).Format
	},
	Record: []connectors.Part{
		{Name: lake.PathPart, Type: columnar.Type{Kind: columnar.String}, Doc: "the object's URL"},
		{Name: lake.LinePart, Type: columnar.Type{Kind: columnar.Int64}, Doc: "the number of the row in it, or of the line in which the row begins, from 1"},
	},
	Example:   `history: {s3: "s3://lake/clicks/**.parquet", format: parquet, schema: {ad: string, at: timestamp}}`,
	Plan:      planSource,
	Describer: &connectors.Describer{Schemes: objectstore.Schemes, Describe: describe},
}

//go:embed sink.md
var sinkDoc string

// sinkSpec declares the sink.
var sinkSpec = &connectors.SinkSpec{
	Name:    "s3",
	Summary: "Writes rows to new objects in an S3 bucket, partitioned as Hive does, exactly once.",
	Doc:     sinkDoc,
	Fields: slices.Concat([]spec.Field{
		{Name: "url", Type: spec.String, Primary: true, Required: true, Example: "s3://lake/out/", Doc: "the bucket and folder"},
	}, lake.SinkFields, s3conf.SinkFields),
	FormatKinds: lake.SinkFormats,
	Default:     "parquet",
	Example:     `lake: {from: totals, s3: {url: "s3://lake/totals/", roll: {every: 1m}}, format: parquet}`,
	Plan:        planSink,
}

func planSource(in connectors.SourceInput) (*connectors.SourcePlan, error) {
	a, key, err := planAccess(in.Config, s3conf.Plan)
	if err != nil {
		return nil, err
	}
	pattern, err := glob.Parse(key)
	if err != nil {
		return nil, spec.Errorf(in.Config.Get("url").Pos, "range", "url is not a valid pattern: %v", err)
	}
	return lake.PlanSource(in, lake.SourceOptions{
		Readers: int(in.Config.Get("readers").Int), Every: in.Config.Get("every").Duration,
		Open: func(env connectors.Env) (lake.Store, *glob.Pattern, error) { return bucket{a.open(env)}, pattern, nil },
	})
}

func planSink(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	a, folder, err := planAccess(in.Config, s3conf.PlanSink)
	if err != nil {
		return nil, err
	}
	if folder = strings.TrimSuffix(folder, "/"); folder != "" {
		if len(folder) >= lake.MaxPrefixBytes || strings.ContainsAny(folder, "*?") || path.Clean("/"+folder) != "/"+folder {
			return nil, spec.Errorf(in.Config.Get("url").Pos, "range", "url must name a folder in at most %d bytes, without wildcards, //, . or ..", lake.MaxPrefixBytes)
		}
		folder += "/"
	}
	p, err := lake.PlanSink(in, "s3://"+a.bucket+"/"+folder, func(env connectors.Env) (lake.Target, error) {
		return target{a.open(env), folder}, nil
	})
	if err != nil {
		return nil, err
	}
	p.Check = func(ctx context.Context, env connectors.Env) error {
		t := target{a.open(env), folder}
		defer t.Close()
		return t.check(ctx, a.Access(env).Credentials == objectstore.Anonymous)
	}
	return p, nil
}

func describe(ctx context.Context, env connectors.Env, url, _ string) (*connectors.Description, error) {
	name, key, ok := objectstore.ParseURL(url)
	if !ok {
		return nil, errURL
	}
	pattern, err := glob.Parse(key)
	if err != nil {
		return nil, fmt.Errorf("the URL is not a valid pattern: %w", err)
	}
	b := bucket{access{bucket: name}.open(env)}
	defer b.Close()
	d, narrowed, err := lake.Describe(ctx, b, pattern)
	if err != nil {
		return nil, err
	}
	if narrowed != "" {
		url = b.Name(narrowed)
	}
	d.Name, d.Options = nameOf(name+"/"+pattern.Prefix), []connectors.Option{{Name: "url", Value: url}}
	if variable, _ := objectstore.EndpointVariable(); variable != "" {
		d.Options = append(d.Options, connectors.Option{Name: "endpoint", Variable: variable})
	}
	return d, nil
}

// nameOf returns the last name in a path that is no partition, without its extension.
func nameOf(prefix string) (name string) {
	for part := range strings.SplitSeq(prefix, "/") {
		if strings.Contains(part, "=") {
			break
		}
		if stem, _, _ := strings.Cut(part, "."); stem != "" {
			name = stem
		}
	}
	return name
}
