//go:build unix

package lake

import (
	"fmt"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestMemoryIsLevel reads one file of one row group, and writes its rows into a thousand folders in as few
// deliveries as possible. The log runs in another process. With -v it prints the peaks.
func TestMemoryIsLevel(t *testing.T) {
	t.Parallel()
	p, node, base := startPeers(t), rig.StartNode(t), testseed.Size(700_000, 1_000_000)
	peaks := map[string][]int64{}
	for _, rows := range []int{base, 10 * base} {
		dir := t.TempDir()
		p.must("query", fmt.Sprintf("create or replace view big as select id, id * 7919 %% 1000 as k, md5(id::varchar) as text, id / 3 as x from range(%d) t(id)", rows))
		p.must("write_one_group", "big", dir+"/in.parquet")
		source := "sources:\n  in: {file: " + dir + "/in.parquet, format: parquet, schema: {id: int64, k: int64, text: string, x: float64}}\n"
		for name, rest := range map[string]string{
			"read":  "operators:\n  n: {from: in, aggregate: {compute: {n: sum(id + k + len(text) + x)}}}\nsinks:\n  out: {from: n, stdout: {}}",
			"write": "sinks:\n  out: {from: in, directory: {path: " + dir + "/out, partition_by: {k: k}, roll: {size: 1GiB}}}",
		} {
			pipeline := rig.WriteFile(t, "p.yaml", fmt.Sprintf("pipeline: %s-%d\n", name, rows)+source+rest)
			peaks[name] = append(peaks[name], peakMiB(t, "run", pipeline, "--brokers", node.Brokers, "--data", t.TempDir(), "--admin-listen", "none"))
		}
		p.expect(fmt.Sprint(rows), "select count(*) from read_parquet('%s/out/*/*.parquet') where k = id * 7919 %% 1000", dir)
	}
	for name, peak := range peaks {
		if t.Logf("%s: %d MiB for %d rows, %d MiB for ten times as many", name, peak[0], base, peak[1]); peak[1] > peak[0]*3/2+64 {
			t.Error("that is not level")
		}
	}
}

// peakMiB runs a command, and returns its highest resident memory.
func peakMiB(t *testing.T, args ...string) int64 {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), rig.Program(t), args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	peak := int64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) >> 10
	if runtime.GOOS == "darwin" { // it counts bytes
		peak >>= 10
	}
	return peak
}
