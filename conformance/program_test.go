package conformance

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// programTime bounds a client's program, which runs a whole suite of steps.
const programTime = 6 * time.Minute

// runSteps runs a client's program against an endpoint. It prints "ok NAME" or
// "not ok NAME -- reason" for each of its steps; each becomes a subtest.
func runSteps(t *testing.T, at endpoint, dir, name string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), programTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), at.env()...)
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	steps := 0
	for lines := bufio.NewScanner(strings.NewReader(string(out))); lines.Scan(); {
		if step, ok := strings.CutPrefix(lines.Text(), "ok "); ok {
			steps++
			t.Run(step, func(*testing.T) {})
		}
		if step, ok := strings.CutPrefix(lines.Text(), "not ok "); ok {
			steps++
			step, reason, _ := strings.Cut(step, " -- ")
			t.Run(step, func(t *testing.T) { t.Error(reason) })
		}
	}
	if err != nil || steps == 0 {
		t.Errorf("%s: %v after %d steps\n%s", name, err, steps, problems.String())
	}
}
