package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// lintLibrary is repeated, so that the library is larger than what one pipeline uses of it.
const lintLibrary = `source%[1]d:
  topic: usage
  schema: {account: string, region: string, units: int64, cents: decimal(2), at: timestamp}
  event_time: at
price%[1]d:
  set:
    gross: cents * (1 + ${RATE})
    large: units > %[1]d
daily%[1]d:
  sql: |
    SELECT account, window_start, sum(gross) AS gross, count(*) AS n
    FROM tumble(priced, at, INTERVAL '1 day') WHERE region <> '${TENANT}'
    GROUP BY account, window_start
`

const lintTemplate = `pipeline: usage-${TENANT}
sources:
  usage: {$use: 'usage.yaml#source1', topic: 'usage-${TENANT}'}
operators:
  priced: {$use: 'usage.yaml#price2', from: usage}
  daily: {$use: 'usage.yaml#daily3'}
sinks:
  out: {from: daily, topic: 'daily-${TENANT}'}
`

// lintFolder times the command lint on a folder of tenants that share a template and a library.
func lintFolder(ctx context.Context, b *fixture) error {
	if b.twin != nil {
		return nil
	}
	const tenants, definitions = 200, 30
	dir := filepath.Join(b.data, "pipelines")
	var library []byte
	for i := range definitions / 3 {
		library = fmt.Appendf(library, lintLibrary, i)
	}
	err := errors.Join(os.MkdirAll(filepath.Join(dir, "lib"), 0o755),
		os.WriteFile(filepath.Join(dir, "lib", "usage.yaml"), library, 0o644),
		os.WriteFile(filepath.Join(dir, "lib", "tenant.yaml"), []byte(lintTemplate), 0o644))
	for i := 0; i < tenants && err == nil; i++ {
		text := fmt.Appendf(nil, "$use: lib/tenant.yaml\n$with: {TENANT: t%d, RATE: 0.19}\n", i)
		err = os.WriteFile(filepath.Join(dir, fmt.Sprintf("t%d.yaml", i)), text, 0o644)
	}
	exe, errExe := os.Executable()
	if err = errors.Join(err, errExe); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, exe, "lint", dir)
	cmd.Env = append(os.Environ(), commandEnv+"=1")
	began := time.Now()
	out, err := cmd.CombinedOutput()
	elapsed := time.Since(began)
	if valid := strings.Count(string(out), " is valid"); err != nil || valid != tenants {
		return errors.Join(err, fmt.Errorf("lint has found %d valid pipelines, want %d:\n%s", valid, tenants, out))
	}
	b.report.Figures = append(b.report.Figures,
		figure{b.scenario, fmt.Sprintf("s for lint of %d files that share a library", tenants), elapsed.Seconds()},
		figure{b.scenario, "s of processor time for that", (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()})
	return nil
}
