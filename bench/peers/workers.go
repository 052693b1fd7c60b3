package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// measureInstances runs the engines' work of the same name on one instance of each side, and on two.
func measureInstances(ctx context.Context, l *lab, w work, r *report) error {
	var errs []error
	for _, n := range []int{1, 2} {
		w.instances = n
		errs = append(errs, measureEngines(ctx, l, w, r))
	}
	return errors.Join(errs...)
}

// pair returns a side's process with a second instance, and whether one of them has only just started.
func (l *lab) pair(side string) (_ *process, cold bool, err error) {
	first, cold, err := l.instance(side, side+"-a")
	if err != nil {
		return nil, false, err
	}
	second, alsoCold, err := l.instance(side, side+"-b")
	first.second = second
	return first, cold || alsoCold, err
}

// awaitBoth waits until two instances share the job.
func (j *streamJob) awaitBoth(ctx context.Context) error {
	for !j.shared(ctx) {
		if _, err := j.engine.ask(ctx, "time"); err != nil {
			return fmt.Errorf("the instances do not share the job: %w", err)
		}
		time.Sleep(pollEvery)
	}
	return nil
}

func (j *streamJob) shared(ctx context.Context) bool {
	if isMillrace(j.engine.side) {
		topic := j.id + ".shards"
		ends, _ := j.broker.admin.ListEndOffsets(ctx, topic) // fails until it exists
		end, _ := ends.Lookup(topic, 1)
		return end.Offset > 0
	}
	groups, _ := j.broker.admin.DescribeGroups(ctx, j.id) // likewise
	working := map[string]bool{}
	for _, m := range groups[j.id].Members {
		if assigned, ok := m.Assigned.AsConsumer(); ok && len(assigned.Topics) > 0 {
			instance, _, _ := strings.Cut(m.ClientID, "-StreamThread")
			working[instance] = true
		}
	}
	return groups[j.id].State == "Stable" && len(working) == 2
}
