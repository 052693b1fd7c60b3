package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const answerFile = "results.json"

var (
	tpchTable = regexp.MustCompile(`(\w+)\.parquet`)
	tpchName  = regexp.MustCompile(`\b(customer|lineitem|nation|orders|part|partsupp|region|supplier)\b`)
	// floatColumn matches the results that are quotients. Their last digits depend on the order of additions.
	floatColumn = regexp.MustCompile(`^(mean_\w+|share|yearly)$`)
)

// measureTPCH runs a query of TPC-H once on each side, as a command of its own, and compares the answers.
func measureTPCH(ctx context.Context, l *lab, w work, r *report) error {
	dir, err := l.tpchData(ctx)
	if err != nil {
		return err
	}
	if err := writeFiles(dir, map[string][]byte{w.name + ".yaml": []byte(w.file(".yaml")), w.name + ".sql.yaml": []byte(tpchTwin(w))}); err != nil {
		return err
	}
	var first answer
	for _, side := range w.sides {
		cmd := l.tpchCommand(w, side, dir)
		got, peakMiB, err := l.runQuery(ctx, cmd)
		if err != nil {
			return fmt.Errorf("%s: %w", side, err)
		}
		if first == nil {
			first = got
		} else if err := got.compare(first); err != nil {
			return fmt.Errorf("%s differs from %s: %w", side, w.sides[0], err)
		}
		ms := processorMs(cmd)
		r.add(w, strings.TrimPrefix(w.name, tpchPart)+": "+w.title(), milliseconds, side, ms)
		fmt.Fprintf(os.Stderr, "%-9s %-9s %7.0f ms %5.0f MiB %8d rows\n", w.name, side, ms, peakMiB, len(got))
	}
	return nil
}

// tpchData returns the directory of the Parquet files, which the first call writes.
func (l *lab) tpchData(ctx context.Context) (string, error) {
	dir := filepath.Join(l.dir, tpchPart)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	cmd := exec.Command(filepath.Join(l.kits[tpchgen], "bin", "tpchgen-cli"), "parquet", "--scale-factor", fmt.Sprint(l.scale), "--output-dir", dir)
	if err := runCommand(ctx, cmd, func() {}); err != nil {
		return "", errors.Join(fmt.Errorf("generate the tables: %w", err), os.RemoveAll(dir))
	}
	return dir, nil
}

// tpchCommand returns the command with which a side writes answerFile.
func (l *lab) tpchCommand(w work, side, dir string) *exec.Cmd {
	sql := w.file(".duckdb.sql")
	if side == duckdb {
		var views string
		for _, m := range tpchTable.FindAllStringSubmatch(w.file(".yaml"), -1) {
			views += fmt.Sprintf("CREATE VIEW %s AS FROM '%s';", m[1], m[0])
		}
		return l.duckdbRun(dir, fmt.Sprintf("%s COPY (%s) TO '%s'", views, sql, answerFile))
	}
	if side == atPrompt {
		return commandLine(dir, "query", tpchName.ReplaceAllString(sql, "'$0.parquet'"), "--out", answerFile)
	}
	file := w.name + ".yaml"
	if side == inSQL {
		file = w.name + ".sql.yaml"
	}
	cmd := commandLine(dir, append([]string{"query", file, "--node", "result", "--out", answerFile}, orderFlags(sql)...)...)
	if side == otherRevision {
		cmd.Path = l.twin
	} else if l.cpuProfile != "" {
		cmd.Env = append(cmd.Env, profileEnv+"="+l.cpuProfile)
	}
	return cmd
}

// tpchTwin returns a work's pipeline with its SELECT in place of the verbs. Both leave the order to orderFlags.
func tpchTwin(w work) string {
	sources, _, _ := strings.Cut(w.file(".yaml"), "operators:")
	query, _, _ := strings.Cut(w.file(".duckdb.sql"), "\nORDER BY ")
	return fmt.Sprintf("%soperators:\n  result: {sql: %q}\nsinks:\n  results: {from: result, stdout: {}}\n", sources, query)
}

// orderFlags returns the ORDER BY and LIMIT in a query's last line as flags of `millrace query`.
func orderFlags(sql string) []string {
	_, line, ordered := strings.Cut(strings.ToLower(strings.TrimSpace(sql)), "\norder by ")
	if !ordered {
		return nil
	}
	if order, limit, limited := strings.Cut(line, " limit "); limited {
		return []string{"--order", order, "--limit", limit}
	}
	return []string{"--order", line}
}

// runQuery runs a command that writes answerFile.
func (l *lab) runQuery(ctx context.Context, cmd *exec.Cmd) (a answer, peakMiB float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	path := filepath.Join(cmd.Dir, answerFile)
	defer os.Remove(path)
	if peakMiB, err = peakMemory.read(ctx, cmd); err != nil {
		return nil, 0, cmp.Or(ctx.Err(), err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, 0, err
	}
	a, err = parseAnswer(text)
	return a, peakMiB, err
}

// An answer is the rows of a query, in order.
type answer []map[string]any

// parseAnswer reads JSON Lines. No rows, or a sum of none, are an error, since they would prove nothing.
func parseAnswer(text []byte) (a answer, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	for decoder.More() {
		var row map[string]any
		if err := decoder.Decode(&row); err != nil {
			return nil, err
		}
		delete(row, "row_id") // the key that a join gives to a stream's rows
		a = append(a, row)
	}
	if len(a) == 0 || slices.Contains(slices.Collect(maps.Values(a[0])), nil) {
		return nil, errors.New("no results; try a larger -scale")
	}
	return a, nil
}

// compare returns an error that shows the first difference.
func (a answer) compare(want answer) error {
	if len(a) != len(want) {
		return fmt.Errorf("%d rows, not %d", len(a), len(want))
	}
	for i, row := range a {
		same := len(row) == len(want[i])
		for column, value := range row {
			same = same && sameValue(column, value, want[i][column])
		}
		if !same {
			return fmt.Errorf("row %d is %v, not %v", i+1, row, want[i])
		}
	}
	return nil
}

// sameValue compares nine digits of a quotient, and everything else exactly.
func sameValue(column string, a, b any) bool {
	m, isNumber := a.(json.Number)
	n, alsoNumber := b.(json.Number)
	if !isNumber || !alsoNumber {
		return a == b
	}
	x, _ := new(big.Rat).SetString(m.String())
	y, _ := new(big.Rat).SetString(n.String())
	if !floatColumn.MatchString(column) {
		return x.Cmp(y) == 0
	}
	f, _ := x.Float64()
	g, _ := y.Float64()
	return math.Abs(f-g) <= 1e-9*math.Abs(g)
}
