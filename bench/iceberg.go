package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/internal/testkit/icebergtest"

	_ "github.com/millrace/millrace/connectors/iceberg"
	_ "github.com/millrace/millrace/connectors/s3"
)

var icebergScenarios = []scenario{
	{"iceberg_append", appending{}.run},
	{"iceberg_partitioned", appending{"partition_by: [category]", "partition_by: {category: category}"}.run},
}

func init() { scenarios = append(scenarios, icebergScenarios...) }

// appending compares the sinks iceberg and s3, each with further options. The rows come from Parquet, which hides
// the least of a sink's cost. The store and the catalog are maps in this process.
type appending struct{ iceberg, s3 string }

func (a appending) run(ctx context.Context, b *fixture) error {
	files := format{name: "parquet", files: true}
	input, err := files.jsonInput(ctx, b)
	if err == nil {
		input, err = files.convert(ctx, b, input)
	}
	if err != nil {
		return fmt.Errorf("write the input: %w", err)
	}
	server := icebergtest.Start()
	defer server.Close()
	server.Intercept(listNothing)
	writing := func(verb, options string) side {
		run := func() error {
			yaml := files.source(files.name) + "sinks: {out: {from: bids, %s: {endpoint: %q, region: us-east-1, access_key: bench, secret_key: bench, %s}}}"
			p, closer, err := b.open(fmt.Sprintf(yaml, b.unique("bench"), input, verb, server.URL, options), exactlyOnce, "")
			if err != nil {
				return err
			}
			return errors.Join(p.Run(ctx), closer())
		}
		return side{name: verb, events: b.rows, profile: verb == "iceberg", run: run, check: func() error { return emptyLake(server, b.rows) }}
	}
	return b.compare(
		writing("iceberg", fmt.Sprintf("catalog: %q, table: bench.bids, create: true, %s", server.URL, a.iceberg)),
		writing("s3", `url: "s3://lake/bids", `+a.s3),
	)
}

// listNothing answers the listing with which the s3 sink checks its bucket.
func listNothing(w http.ResponseWriter, r *http.Request, server http.Handler) {
	if r.URL.Query().Has("list-type") {
		fmt.Fprint(w, "<ListBucketResult/>")
		return
	}
	server.ServeHTTP(w, r)
}

// emptyLake removes what a run has written, and checks the number of its rows.
func emptyLake(server *icebergtest.Server, want int) error {
	server.SetTable("bench.bids", nil)
	rows := 0
	for url, content := range server.Objects() {
		server.Put(url, nil)
		if !strings.HasSuffix(url, ".parquet") {
			continue
		}
		file, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)))
		if err != nil {
			return fmt.Errorf("%s: %w", url, err)
		}
		rows += int(file.NumRows())
	}
	if rows != want {
		return fmt.Errorf("the store has %d rows, want %d", rows, want)
	}
	return nil
}
