package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/bench/internal/events"
)

// measureLink reports a backlog's wall time with a distant broker, or the size of its compressed results.
func measureLink(ctx context.Context, l *lab, w work, r *report) error {
	warmUp, measured := stages(w.rows)
	var errs []error
	var check checker
	for _, side := range w.sides {
		l.endMillrace()
		t := &trial{side: side, results: newRows(side, events.TimeMs(measured.firstCloser()))}
		t.err = l.run(ctx, w, t)
		if err := check.add(t); err != nil {
			errs = append(errs, err)
			continue
		}
		figure, unit := t.cost.wall.Seconds()*1000, milliseconds
		if w.snappy {
			figure, unit = float64(t.storedBytes)/float64(warmUp.rows+measured.rows+2*closers), bytesPerEvent
		}
		r.add(w, w.title(), unit, side, figure)
		fmt.Fprintf(os.Stderr, "%-9s %-9s %7.0f %s %8d rows\n", w.name, side, figure, unit, t.results.total)
	}
	return errors.Join(errs...)
}

// storedBytes returns the size of the job's results in the log.
func (j *streamJob) storedBytes(ctx context.Context) (size int64, err error) {
	brokers, err := j.broker.admin.DescribeAllLogDirs(ctx, nil)
	brokers.Each(func(dir kadm.DescribedLogDir) {
		err = cmp.Or(err, dir.Err)
		for _, p := range dir.Topics[j.id+"-results"] {
			size += p.Size
		}
	})
	return size, err
}
