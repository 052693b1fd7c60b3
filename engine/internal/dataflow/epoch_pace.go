package dataflow

import (
	"fmt"
	"math"
	"runtime"
	"time"

	"github.com/millrace/millrace/internal/contract/connector"
)

const (
	// assumedBytesPerSecond sizes the first epochs, before any was measured: 16 MiB a second.
	assumedBytesPerSecond = 16 << 20
	// leastPacedBytes is the input below which an epoch's time says nothing about its rows: 16 KiB.
	leastPacedBytes = 16 << 10

	// With Go code of a user's program, the first epochs read 16 rows (firstRows), and each epoch can raise the limit
	// sixteenfold (rowGrowth). Cheap code then has full batches after three steps.
	firstRows, rowGrowth = 16, 16
	// leastOverrunRows is the input below which repeating an epoch in parts gains nothing: 256 rows.
	leastOverrunRows = firstRows * rowGrowth
)

// pace limits an epoch's input to what the tasks can process in the epoch's target time. The coordinator owns it.
//
// A timer cannot do that. When it fires, the splits have filled the inboxes, and the operators behind a table have not even
// begun: they get their rows at the barrier. The zero pace has no limit.
//
// The built-in operators cost about what their bytes do. A program's code can take any time for a row, so its
// input is counted in rows, begins small, and also sizes the batches.
type pace struct {
	target time.Duration // Env.PacedTo; 0 for no limit on bytes
	bytes  float64       // the bytes that an epoch may read

	codeTarget  time.Duration // 0 without a program's code
	rows, least float64       // the rows that an epoch may read, and the lower bound for that limit
	recent      []epochCost   // the last epochs with input, as many as a row takes to pass all operators
	suspect     int64         // the rows of an Overrun that have yet to be read again
	suspectPart float64       // how many of the suspect rows an epoch may read
}

// epochCost is an epoch's input, and the time from its first row to the end of its barrier.
type epochCost struct {
	rows int64
	took time.Duration
}

// allowance is what an epoch may read.
type allowance struct{ bytes, rows int64 }

func newPace(env Env) pace {
	p := pace{codeTarget: env.CodePacedTo, least: float64(runtime.GOMAXPROCS(0)), recent: make([]epochCost, 1), suspect: env.Overrun}
	if env.Peers == nil { // among shards, an epoch's time says little about this shard's bytes
		p.target, p.bytes = env.PacedTo, max(assumedBytesPerSecond*env.PacedTo.Seconds(), leastPacedBytes)
	} else { // each hop takes an epoch, and another shard's slow epoch delays this shard's next
		p.recent = make([]epochCost, len(env.Plan.Stages)+2)
	}
	for _, n := range env.Plan.Graph.Nodes {
		if n.Op != nil { // calls run concurrently, so fewer rows would take no less time
			p.least = max(p.least, float64(n.Op.Calls))
		}
	}
	p.rows, p.suspectPart = max(firstRows, p.least), float64(env.Overrun/rowGrowth)
	return p
}

// limit returns what the next epoch may read.
func (p *pace) limit() allowance {
	a := allowance{math.MaxInt64, math.MaxInt64}
	if p.target > 0 {
		a.bytes = int64(p.bytes)
	}
	if p.codeTarget > 0 {
		a.rows = int64(p.rows)
	}
	return a
}

// observe adjusts the limit on bytes after an epoch that has read that many bytes under that limit. The limit at most doubles.
// An epoch that stayed within its limit, and overran its time by at most a quarter, shows nothing: it has waited for its input.
func (p *pace) observe(read, limit int64, took time.Duration) {
	late := took > p.target+p.target/4
	if read < leastPacedBytes || read <= limit && !late {
		return
	}
	growth := min(float64(p.target)/float64(max(took, 1)), 2)
	p.bytes = max(float64(read)*growth, leastPacedBytes)
}

// observeRows adjusts the limit on rows after an epoch with input. Any of the recent epochs may have caused the longest time
// among them. So a rise is based on the smallest input, and a fall on the largest.
func (p *pace) observeRows(e epochCost) {
	copy(p.recent, p.recent[1:])
	p.recent[len(p.recent)-1] = e
	fewest, most := e.rows, e.rows
	longest := time.Duration(1)
	for _, r := range p.recent {
		fewest, most = min(fewest, r.rows), max(most, r.rows)
		longest = max(longest, r.took)
	}
	factor := float64(p.codeTarget) / float64(longest)
	p.rows = min(max(p.rows, float64(fewest)*min(factor, rowGrowth)), float64(most)*factor)
	if p.suspect -= e.rows; p.suspect > 0 {
		p.rows = min(p.rows, p.suspectPart)
	}
	p.rows = max(p.rows, p.least)
}

// Pace sizes later epochs by the time that an epoch took until its barrier had passed.
func (ex *Execution) Pace(acks *Acks, took time.Duration) {
	p, input := &ex.build.pace, acks.input
	p.observe(input.read.Load(), input.timely.bytes, took)
	if began := input.began.Load(); began != nil { // the splits begin during the epoch before
		p.observeRows(epochCost{input.rows.Load(), time.Since(*began)})
	}
}

// limitBatch keeps the split's next batch within its share of the epoch, which cannot end within a batch.
func (s *splitTask) limitBatch() {
	rows := s.input.allowance().rows
	if rows == math.MaxInt64 {
		return
	}
	if r, ok := s.reader.(connector.PacedReader); ok {
		r.LimitRows(int(min(rows/int64(s.siblings)+1, math.MaxInt32)))
	}
}

// Overrun ends an execution whose code has turned slow after the epoch had read its rows. To repeat them in
// smaller epochs loses a few seconds of work, whereas this epoch could outlast its transaction.
type Overrun struct{ Rows int64 }

func (o *Overrun) Error() string {
	return fmt.Sprintf("the program's code has become too slow for an epoch of %d rows", o.Rows)
}

// awaitTasks waits for the reports of a barrier. It fails the execution with an Overrun if the program's code makes so few
// calls in Env.CodePacedTo that the epoch's rows would take more than four times as long.
func (ex *Execution) awaitTasks(acks *Acks) error {
	env, input := &ex.build.env, acks.input
	if env.CodePacedTo == 0 || !env.MayRepeat || input.timely.rows <= leastOverrunRows {
		return ex.await(acks.complete, nil)
	}
	tick := time.NewTicker(env.CodePacedTo)
	defer tick.Stop()
	for before := int64(-1); ; {
		if err := ex.await(acks.complete, tick.C); err != errStillWaiting {
			return err
		}
		calls, rows := ex.calls(), input.rows.Load()
		if before >= 0 && calls > before && rows > max(4*(calls-before), leastOverrunRows) {
			ex.fail(&Overrun{rows})
		}
		before = calls
	}
}
