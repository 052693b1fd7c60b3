package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// processorsOf has the sides whose engine and log share some processors, as taskset lists them.
var processorsOf = map[string]string{oneProcessor: "0", twoProcessors: "0,1"}

// confine returns the command that runs cmd on a side's processors.
func confine(side string, cmd *exec.Cmd) *exec.Cmd {
	if processorsOf[side] == "" {
		return cmd
	}
	confined := exec.Command("taskset", append([]string{"--cpu-list", processorsOf[side]}, cmd.Args...)...)
	confined.Env = cmd.Env
	return confined
}

// measureProcessors reports how fast each side works off a backlog, by the wall clock.
func measureProcessors(ctx context.Context, l *lab, w work, r *report) error {
	for _, side := range w.sides {
		t := &trial{side: side}
		if err := l.run(ctx, w, t); err != nil {
			return fmt.Errorf("%s: %w", side, err)
		}
		thousands := float64(w.rows) / t.cost.wall.Seconds() / 1000
		r.add(w, w.title(), thousandsPerSecond, side, thousands)
		fmt.Fprintf(os.Stderr, "%-9s %-9s %7.0f thousand events/s\n", w.name, side, thousands)
	}
	return nil
}
