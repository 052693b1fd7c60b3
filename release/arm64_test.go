package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// totals keeps state for many keys, so that a hash or a format that depends on the processor would show.
const totals = `pipeline: totals
sources:
  in: {file: 'in-*.json', format: json, schema: {user: string, page: int64, price: float64}}
operators:
  per_user:
    from: in
    aggregate: {by: [user], compute: {n: count(), sum: sum(price), pages: approx_count_distinct(page)}}
sinks:
  out: {from: per_user, stdout: {}, format: json}
`

// TestArm64 runs the released binary under emulation, and compares it with this machine's.
func TestArm64(t *testing.T) {
	t.Parallel()
	if host != (target{"linux", "amd64"}) {
		t.Skip("needs Linux on amd64")
	}
	need(t, "tar", "qemu-aarch64")
	dist := t.TempDir()
	if err := run(options{testVersion, "linux/arm64", dist}, io.Discard); err != nil {
		t.Fatal(err)
	}
	unpack := func(dist, arch string) string {
		dir, stem := t.TempDir(), "millrace_1.2.3-rc.1_linux_"+arch
		mustRun(t, dir, nil, "tar", "-xf", filepath.Join(dist, stem+".tar.gz"))
		return filepath.Join(dir, stem)
	}
	armDir := unpack(dist, "arm64")
	arm := []string{"qemu-aarch64", filepath.Join(armDir, "millrace")}
	amd := []string{filepath.Join(unpack(hostRelease(t), "amd64"), "millrace")}
	millrace := func(program []string, dir string, args ...string) string {
		return mustRun(t, dir, nil, program[0], slices.Concat(program[1:], args)...)
	}
	rows := func(program []string, dir, file, data string) []string {
		printed := millrace(program, dir, "run", file, "--data", data, "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0", "--registry-listen", "none")
		return strings.Split(printed, "\n")
	}

	contains(t, millrace(arm, armDir, "version"), "arm64")
	contains(t, millrace(arm, armDir, "test", "pipeline.example.yaml", "examples/revenue", "examples/sensors", "examples/clickstream"), "passed")
	got, want := rows(arm, armDir, "pipeline.example.yaml", t.TempDir()), rows(amd, armDir, "pipeline.example.yaml", t.TempDir())
	if len(want) < 50 || !slices.Equal(sortedFields(got), sortedFields(want)) {
		t.Errorf("the example prints\n%s\nand on amd64\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}

	// Each processor continues the data directory that the other has written.
	var results [2][]string
	for i, turns := range [][][]string{{amd, amd, amd}, {amd, arm, amd}} {
		dir, last := t.TempDir(), map[string]string{}
		write(t, dir, "totals.yaml", totals)
		for turn, program := range turns {
			var input strings.Builder
			for n := range 3000 {
				fmt.Fprintf(&input, `{"user":"u%d","page":%d,"price":%d.25}`+"\n", n%200, n*(turn+1), n%7)
			}
			write(t, dir, fmt.Sprintf("in-%d.json", turn), input.String())
			for _, row := range rows(program, dir, "totals.yaml", "data") {
				user, _, _ := strings.Cut(row, `,"n"`)
				last[user] = row
			}
		}
		for _, row := range last {
			results[i] = append(results[i], row)
		}
		slices.Sort(results[i])
	}
	if len(results[0]) != 200 || !slices.Equal(results[0], results[1]) {
		t.Errorf("with a turn on arm64 the totals are\n%.500s\nand without\n%.500s", strings.Join(results[1], "\n"), strings.Join(results[0], "\n"))
	}
}

// sortedFields returns the distinct lines of a table, whatever the widths of its columns.
func sortedFields(lines []string) (all []string) {
	for _, line := range lines {
		all = append(all, strings.Join(strings.Fields(line), " "))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
