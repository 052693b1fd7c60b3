package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/bench/internal/events"
)

const (
	week           = 7 * 24 * time.Hour
	weekPartitions = 4
	// weekRows times -rows are the records of the week, so that its last hour is more than a sample.
	weekRows = 10
)

// measureLastHour counts the last hour of a week's topic, and reports how much the log sends for that.
func measureLastHour(ctx context.Context, l *lab, w work, r *report) (err error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	b, err := l.log(ctx, millrace)
	if err != nil {
		return err
	}
	j, end := l.newJob(w.name, b.addr), time.Now().Truncate(time.Second)
	if err := b.createTopics(ctx, j, weekPartitions, "bid"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.deleteTopics(ctx, j)) }()
	rows, size, err := b.writeWeek(ctx, j.id+"-bid", end, weekRows*l.rows)
	if err != nil {
		return err
	}
	var got bytes.Buffer
	cmd := commandLine(l.dir, "query", j.id+"-bid", "--brokers", b.addr, "--from", end.Add(-time.Hour).Format(time.RFC3339), "--skew", "5m", "--compute", "bids: count()")
	cmd.Stdout = &got
	before := processFigure(b.cmd, "io", "wchar")
	ms, err := wallTime.read(ctx, cmd)
	if err != nil {
		return err
	}
	r.add(w, "last hour of a week's topic", milliseconds, millrace, ms)
	r.add(w, "the values of that hour", kibibytes, millrace, float64(size)/1024)
	r.add(w, "fetched for that hour", kibibytes, millrace, (processFigure(b.cmd, "io", "wchar")-before)/1024)
	return sameLines(got.Bytes(), fmt.Appendf(nil, `{"bids":%d}`, rows))
}

// writeWeek spreads n bids over the week before end, and returns the number and size of those in its last hour.
func (b *broker) writeWeek(ctx context.Context, topic string, end time.Time, n int) (rows, size int, err error) {
	client, err := b.client(kgo.ProducerBatchMaxBytes(64 << 10))
	if err != nil {
		return 0, 0, err
	}
	defer client.Close()
	promise := kgo.AbortingFirstErrPromise(client)
	for i := 0; i < n && ctx.Err() == nil; i++ {
		age := week / time.Duration(n) * time.Duration(n-i)
		at := end.Add(-age)
		value := events.BidOf(make([]byte, 0, 256), i, uint64(i), 1, at.UnixMilli())
		if age <= time.Hour {
			rows, size = rows+1, size+len(value)
		}
		client.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(i % weekPartitions), Timestamp: at, Value: value}, promise.Promise())
	}
	return rows, size, errors.Join(client.Flush(ctx), promise.Err())
}
