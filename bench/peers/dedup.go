package main

import (
	"bytes"
	"context"
	"fmt"
	"hash/maphash"
	"os"
	"strconv"
	"time"

	"github.com/millrace/millrace/bench/internal/events"
)

const (
	// uniqueSpan is the event time that the head of a unique flow covers. Thirty million events take about that long at 2000 a second.
	uniqueSpan = 4 * time.Hour
	// repeats is the number of IDs that come again after the measurement, to show that the engine has kept them.
	repeats = 1000
)

func dedupWork(o options) work {
	f := flow{rate: 2000, head: o.keys, leadIn: min(rareCommit, o.stateDuration), counted: o.stateDuration, unique: true}
	return work{
		part: statePart, name: "dedup", path: "state/dedup", sides: []string{millrace, flink10},
		partitions: 1, flow: f, event: f.event, measure: measureState((*stateJob).dedup),
	}
}

// uniqueEvent appends event i of a unique flow. The closers repeat IDs from all over the flow.
func (f flow) uniqueEvent(b []byte, i int) []byte {
	id := f.head + i
	if closer := i - f.firstCloser(); closer >= 0 {
		id = closer * (f.head + f.firstCloser()) / repeats
	}
	b = events.UUID(append(b, `{"id":"`...), id)
	b = strconv.AppendInt(append(b, `","price":`...), int64((f.head+i)%100_000), 10)
	b = strconv.AppendInt(append(b, `,"dateTime":`...), f.timeMs(i), 10)
	return append(b, '}')
}

// keyMarks returns the numbers of keys at which the backlog's cost is reported: 1, 2, 5, 10, 20 million and so on, and all keys.
func keyMarks(keys int) (marks []int) {
	for decade := 1_000_000; ; decade *= 10 {
		for _, mark := range []int{decade, 2 * decade, 5 * decade} {
			if mark >= keys {
				return append(marks, keys)
			}
			marks = append(marks, mark)
		}
	}
}

// dedup measures a backlog of new keys as the state grows, and then steady input on that state.
func (j *stateJob) dedup(ctx context.Context) error {
	f := j.work.flow
	marks := keyMarks(f.head)
	keys := marks[0] / 2 // a warm-up
	j.leadIn = true
	before, err := j.grow(ctx, 0, keys)
	if err != nil {
		return err
	}
	for _, mark := range marks {
		after, err := j.grow(ctx, keys, mark)
		if err != nil {
			return err
		}
		spent, n := after.minus(before), float64(mark-keys)
		j.noteBoth(fmt.Sprintf("a backlog, up to %g M keys", float64(mark)/1e6), nsPerEvent, float64(spent.engine)/n, float64(spent.broker)/n)
		before, keys = after, mark
	}
	j.leadIn = false

	t := &trial{side: j.side}
	if err := j.pace(ctx, t, requestEvery); err != nil {
		return err
	}
	title, n := fmt.Sprintf("%d/s on %g M keys", f.rate, float64(keys)/1e6), float64(f.eventsIn(f.counted))
	j.noteBoth(title, usPerEvent, f.perEvent(t.cost.engine), f.perEvent(t.cost.broker))
	if t.cost.brokerBytes > 0 { // only Linux counts them
		j.noteBoth(title+", written", bytesPerEvent, t.cost.engineBytes/n, t.cost.brokerBytes/n)
	}

	var got checksum
	if err := j.finishFlow(ctx, t, got.add); err != nil {
		return err
	}
	j.report.remark(j.work, t)
	if want := f.checksum(); got != want {
		return fmt.Errorf("got %d results with the checksum %x, want %d with %x", got.rows, got.sum, want.rows, want.sum)
	}
	return nil
}

// grow feeds the keys from first up to end, and returns the times once they are committed.
// Differences of these times include the compactions that run while the next chunk is written.
func (j *stateJob) grow(ctx context.Context, first, end int) (cost, error) {
	head := j.work.flow.head
	for ; first < end; first += chunk {
		if _, err := j.feed(ctx, between(first-head, min(first+chunk, end)-head), nil); err != nil {
			return cost{}, err
		}
		if err := j.dropInput(ctx); err != nil {
			return cost{}, err
		}
	}
	return j.clocks(ctx, "time")
}

// noteBoth adds the engine's and the broker's figure to the table of keys, and prints them.
func (j *stateJob) noteBoth(title, unit string, engine, broker float64) {
	w := work{part: keysPart, name: j.work.name}
	j.report.add(w, title, unit, j.side, engine)
	j.report.add(w, title, unit, brokerOf(j.side), broker)
	fmt.Fprintf(os.Stderr, "%-9s %-9s %9.1f + %7.1f %-5s %s\n", w.name, j.side, engine, broker, unit, title)
}

// A checksum stands for rows with an ID and a price, in any order. There are too many to keep.
type checksum struct {
	rows int
	sum  uint64
}

var checksumSeed = maphash.MakeSeed()

func (c *checksum) add(_, row []byte) {
	_, id, _ := bytes.Cut(row, []byte(`"id":"`))
	id, _, _ = bytes.Cut(id, []byte(`"`))
	c.rows++
	c.sum += maphash.Comparable(checksumSeed, [2]uint64{maphash.Bytes(checksumSeed, id), uint64(numberAfter(row, `"price":`))})
}

// checksum returns the checksum of a unique flow without its closers.
func (f flow) checksum() (c checksum) {
	var event []byte
	for i := range between(-f.head, f.firstCloser()) {
		event = f.uniqueEvent(event[:0], i)
		c.add(nil, event)
	}
	return c
}
