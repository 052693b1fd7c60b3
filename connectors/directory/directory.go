// Package directory implements the sink `directory`, which writes files in the layout of the sink `s3`.
package directory

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSink(naming.Builtin(sinkSpec)) }

//go:embed sink.md
var sinkDoc string

// sinkSpec declares the sink.
var sinkSpec = &connectors.SinkSpec{
	Name:    "directory",
	Summary: "Writes rows to new files in a directory, partitioned as Hive does, exactly once.",
	Doc:     sinkDoc,
	Fields: append([]spec.Field{
		{Name: "path", Type: spec.String, Primary: true, Required: true, Doc: "the directory; it is created if it is missing"},
	}, lake.SinkFields...),
	FormatKinds: lake.SinkFormats,
	Default:     "parquet",
	Example:     "kept: {from: totals, directory: {path: totals, roll: {every: 1m}}, format: parquet}",
	Plan:        plan,
}

func plan(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	path := filepath.Clean(in.Config.Get("path").Text)
	p, err := lake.PlanSink(in, path, func(env connectors.Env) (lake.Target, error) {
		root, err := lake.Absolute(env.Dir, path)
		return &target{root: root}, err
	})
	if err != nil {
		return nil, err
	}
	p.Check = func(_ context.Context, env connectors.Env) error { return check(env.Dir, path) }
	return p, nil
}

// check reports a path at which no directory can be.
func check(dir, path string) error {
	root, err := lake.Absolute(dir, path)
	if err != nil {
		return err
	}
	switch info, err := os.Stat(root); {
	case err == nil && !info.IsDir():
		return &connectors.SetupError{Problem: fmt.Sprintf("%s is a file", root), Fix: "name a directory; the sink `file` writes to one file"}
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return failure(err)
	}
	return nil
}
