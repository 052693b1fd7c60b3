package infer

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/file" // the verbs of readNode's pipeline
	_ "github.com/millrace/millrace/connectors/stdout"
	"github.com/millrace/millrace/dsl"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/columnar"
)

// Read passes each batch of a file to do until it returns false. do must not retain the batch.
// zone applies to times without one.
func (s *Source) Read(ctx context.Context, zone string, do func(*columnar.Batch, []connectors.DecodeError) bool) error {
	_, err := readNode(ctx, s.YAML(), zone, func(_ connectors.Split, r *connectors.Read) bool { return do(r.Batch, r.Errors) })
	return err
}

// visitor receives what a source has read, and reports whether it wants more.
type visitor func(connectors.Split, *connectors.Read) bool

// readNode reads the bounded source that node declares, and reports whether it reached the end.
func readNode(ctx context.Context, node, zone string, visit visitor) (whole bool, err error) {
	text := fmt.Sprintf("pipeline: sample\nzone: %s\nsinks: {out: {from: rows, stdout: {}}}\nsources:\n  rows:\n%s", Scalar(zone), Indent(node, 4))
	g, err := dsl.Parse("the guessed source", []byte(text), dsl.Catalog{})
	if err != nil {
		return false, err
	}
	src, err := g.Nodes[0].Source.New(connectors.Env{Node: "rows"}, nil)
	if err != nil {
		return false, err
	}
	defer src.Close()
	splits, err := src.Splits(ctx)
	if err != nil {
		return false, err
	}
	for _, split := range splits {
		if whole, err := readSplit(ctx, src, split, visit); !whole {
			return false, err
		}
	}
	return true, nil
}

func readSplit(ctx context.Context, src connectors.Source, split connectors.Split, visit visitor) (whole bool, err error) {
	r, err := src.Open(ctx, split, nil)
	if err != nil {
		return false, err
	}
	defer r.Close()
	for {
		read, err := r.Read(ctx)
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil || read.Batch != nil && !visit(split, read) {
			return false, err
		}
	}
}
