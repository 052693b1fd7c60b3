package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// measureSteps runs a work on Millrace with short epochs and with long ones. An epoch is limited by time,
// and a step of DBSP by a count, so DBSP then gets as many steps as Millrace had epochs.
func measureSteps(ctx context.Context, l *lab, w work, r *report) error {
	if w.sides[0] != millrace {
		return errors.New("the size of a step is that of Millrace's epochs; add millrace to -sides")
	}
	for _, w.epochMax = range []time.Duration{20 * time.Millisecond, time.Second} {
		ours := &trial{side: millrace, results: newRows(millrace, 0)}
		if err := l.run(ctx, w, ours); err != nil {
			return err
		}
		l.note(r, w, ours)
		r.add(w, w.title(), nsPerEvent, eventsPerEpoch, float64(w.rows/ours.epochs))
		if !slices.Contains(w.sides, dbsp) {
			continue
		}
		theirs, err := l.circuit(ctx, w, ours.epochs)
		if err == nil {
			err = theirs.results.compare(ours.results)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", dbsp, err)
		}
		l.note(r, w, theirs)
	}
	return nil
}

// circuit runs sides/circuits.rs, which takes the measured events in so many steps.
func (l *lab) circuit(ctx context.Context, w work, steps int) (*trial, error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	dir := l.newJob(w.name, "").dir
	defer os.RemoveAll(dir)
	if err := writeFiles(dir, nil); err != nil {
		return nil, err
	}
	warmUp, measured := stages(w.rows)
	first, second := filepath.Join(dir, "warm-up.json"), filepath.Join(dir, "measured.json")
	if _, err := writeEvents(first, w, warmUp); err != nil {
		return nil, err
	}
	n, err := writeEvents(second, w, measured)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	cmd := exec.Command(filepath.Join(l.kits[dbsp], cargoTarget, "release", "circuits"), w.name, fmt.Sprint((n+steps-1)/steps), first, second)
	cmd.Stdout = &out
	if err := runCommand(ctx, cmd, func() {}); err != nil {
		return nil, err
	}
	t := &trial{side: dbsp, results: newRows(dbsp, 0)}
	if _, err := fmt.Fscanln(&out, &t.cost.engine); err != nil {
		return nil, fmt.Errorf("read its time: %w", err)
	}
	for line := range bytes.Lines(out.Bytes()) {
		t.results.add(nil, line)
	}
	return t, t.results.finish()
}
