//go:build unix

package sql

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestMain(m *testing.M) { rig.Main(m) }

const (
	seeds          = 25
	queriesPerSeed = 20
	maxRows        = 2000
)

func TestPrompt(t *testing.T) {
	explore(t, setup{shapes: []shape{stream, stream, stream}, runs: 1, prompt: true})
}

func TestStreams(t *testing.T) { explore(t, setup{shapes: []shape{stream, stream, stream}, runs: 2}) }

func TestTables(t *testing.T) { explore(t, setup{shapes: []shape{table, table, table}, runs: 3}) }

func TestMixedInputs(t *testing.T) { explore(t, setup{shapes: []shape{stream, table, timed}, runs: 1}) }

func TestEventTime(t *testing.T) { explore(t, setup{shapes: []shape{timed, timed, timed}, runs: 1}) }

// A setup is how a test runs its queries.
type setup struct {
	shapes []shape // of each input
	runs   int
	prompt bool
}

// A trial is the inputs and queries of one seed.
type trial struct {
	setup
	*tally
	t      *testing.T
	seed   uint64
	inputs []input
	want   map[query][]answer // after each run
}

func explore(t *testing.T, s setup) {
	server := rig.StartPostgres(t, rig.PostgresVersions[0], "--timezone=UTC", "--jit=off", "--log_min_messages=fatal")
	db, err := pgx.Connect(t.Context(), server.URL())
	must(t, err)
	defer db.Close(t.Context())
	for _, name := range inputNames {
		server.Must("CREATE TABLE " + name + postgresSchema)
	}
	counts := &tally{refusals: map[string][]string{}}
	for seed := range testseed.Explore(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := &trial{setup: s, tally: counts, t: t, seed: seed, want: map[query][]answer{}}
			queries := r.askPostgres(db, r.draw())
			if s.prompt {
				r.checkPrompt(queries)
			} else {
				r.checkPipeline(queries)
			}
		})
	}
	counts.report(t)
}

// draw sets the inputs, and returns different queries.
func (r *trial) draw() (queries []query) {
	d := dice{rand.New(rand.NewPCG(r.seed, uint64(r.runs)))}
	for i, name := range inputNames {
		r.inputs = append(r.inputs, d.input(name, r.shapes[i], r.runs))
	}
	for len(queries) < queriesPerSeed {
		g := generator{dice: d, setup: r.setup}
		if q := g.statement(); !slices.Contains(queries, q) {
			queries = append(queries, q)
		}
	}
	r.queries += len(queries)
	return queries
}

// askPostgres sets the wanted answers, and returns the queries that have them.
func (r *trial) askPostgres(db *pgx.Conn, queries []query) []query {
	for run := range r.runs {
		for _, in := range r.inputs {
			const replace = "WITH gone AS (DELETE FROM %s) INSERT INTO %[1]s SELECT * FROM json_populate_recordset(NULL::%[1]s, $1)"
			_, err := db.Exec(r.t.Context(), fmt.Sprintf(replace, in.name), in.rows[run])
			must(r.t, err)
		}
		queries = slices.DeleteFunc(queries, func(q query) bool {
			rows, _ := db.Query(r.t.Context(), fmt.Sprintf("SELECT to_json(q)::text FROM (%s) q LIMIT %d", q.postgres(), maxRows))
			lines, err := pgx.CollectRows(rows, pgx.RowTo[string]) // it also returns the error of Query
			// PostgreSQL has refusals of its own, such as a full join without an equality. A syntax error is the generator's fault.
			if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code != "42601" || len(lines) == maxRows {
				r.skipped++
				return true
			} else if err != nil {
				r.t.Fatalf("%s: %v", q.postgres(), err)
			}
			r.want[q] = append(r.want[q], newAnswer(r.t, q, lines))
			return false
		})
	}
	return queries
}

// checkPrompt queries Parquet files, since those have types even without rows.
func (r *trial) checkPrompt(queries []query) {
	dir := r.t.TempDir()
	r.writeInputs(dir, 0)
	for _, in := range r.inputs {
		file := rig.WriteFile(r.t, "input.yaml", "pipeline: input\nsources:\n"+in.source(dir)+"sinks:\n  out: {from: "+in.name+", stdout: {}}\n")
		rig.Must(r.t, "query", file, "--node", in.name, "--out", filepath.Join(dir, in.name+".parquet"))
	}
	for _, q := range queries {
		out, said, err := rig.Millrace(r.t, "query", q.ours("'"+dir+"/$1.parquet'"))
		if err == nil {
			r.check(q, 0, newAnswer(r.t, q, slices.Collect(strings.Lines(out))))
		} else if !r.refused(q, said) {
			r.fail(q, 0, said)
		}
	}
}

// writeInputs writes the files as they are in a run.
func (r *trial) writeInputs(dir string, run int) {
	for _, in := range r.inputs {
		must(r.t, os.WriteFile(filepath.Join(dir, in.name+".json"), in.files[run], 0o644))
	}
}

func (r *trial) check(q query, run int, got answer) {
	if err := r.compare(got, r.want[q][run]); err != nil {
		r.fail(q, run, err.Error())
	}
}

// fail reports a query. With -artifacts, its inputs are kept.
func (r *trial) fail(q query, run int, why string) {
	r.writeInputs(r.t.ArtifactDir(), run)
	r.t.Errorf("-seed %d, run %d: %s\n%s", r.seed, run+1, q.ours("$1"), why)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
