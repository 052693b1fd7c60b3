package infer

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/builtin" // the verbs of node's pipeline
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/text/yamltext"
	_ "github.com/millrace/millrace/operators/builtin"
)

// visitor receives what a source has read, and reports whether it wants more. It must not retain the batch.
type visitor func(connectors.Split, *connectors.Read) bool

// Getenv returns the environment in which the source's YAML is valid.
func (s *Source) Getenv(name string) (string, bool) {
	for _, o := range s.Options {
		if o.Variable == name {
			return o.Value, true
		}
	}
	return "", false
}

// node returns the source as a pipeline has it.
func (s *Source) node() (*dsl.Node, error) { return parseNode(s.YAML(), "UTC", s.Getenv) }

func parseNode(node, zone string, getenv func(string) (string, bool)) (*dsl.Node, error) {
	// The sink does not read the rows, since it would refuse a table with a column named change.
	text := fmt.Sprintf("pipeline: sample\nzone: %s\nsinks: {out: {from: errors, stdout: {}}}\nsources:\n  rows:\n%s", yamltext.Scalar(zone), yamltext.Indent(node, 4))
	g, err := dsl.Parse("the guessed source", []byte(text), dsl.Catalog{Getenv: getenv})
	if err != nil {
		return nil, err
	}
	return g.Nodes[slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Kind == dsl.Source })], nil
}

// Read is readNode for the source's own declaration. zone applies to times without one.
func (s *Source) Read(ctx context.Context, zone string, visit visitor, want ...string) (whole bool, err error) {
	n, err := parseNode(s.YAML(), zone, s.Getenv)
	if err != nil {
		return false, err
	}
	if s.Format == "csv" || s.Format == "json" {
		s.watch.Apply(n.Format.Config)
	}
	return readNode(ctx, n, visit, want...)
}

// readNode reads a bounded source, and reports whether it reached the end. Without want it decodes all columns.
func readNode(ctx context.Context, n *dsl.Node, visit visitor, want ...string) (whole bool, err error) {
	src, err := n.Source.New(connectors.Env{Node: "rows"}, want)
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
		if connector.SplitEnded(err) {
			return true, nil
		}
		if err != nil || read.Batch != nil && !visit(split, read) {
			return false, err
		}
	}
}
