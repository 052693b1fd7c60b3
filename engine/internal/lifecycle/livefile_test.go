package lifecycle

import (
	"fmt"
	"strings"
	"time"
)

// A liveFile is a pipeline of law 16. Its input has the columns id, k, v and a time.
// It writes its results to the topic NAME-out, and late rows to NAME-late.
type liveFile struct {
	name       string
	topics     []string // two only for a join: those of the even and of the odd ids
	partitions int      // of each topic
	column     string   // of the event time
	outOfOrder time.Duration
	idle       time.Duration // 0 for never
	waits      bool
	slow       bool // a pausing operator follows the source
	workers    int
	verb       liveVerb
	text       string // of a chain's file, which then needs only its name and workers
}

// hasClock reports whether the clock can close results.
func (f liveFile) hasClock() bool { return f.idle > 0 && !f.waits }

func (f liveFile) output() string { return f.name + "-out" }

func (f liveFile) lateOutput() string { return f.name + "-late" }

func (f liveFile) String() string {
	if f.text != "" {
		return f.text
	}
	var text strings.Builder
	fmt.Fprintf(&text, "pipeline: %s\noptions: {state_partitions: 2, workers: %d}\nsources:\n", f.name, f.workers)
	for i, topic := range f.topics {
		fmt.Fprintf(&text, "  in%d: {topic: %s, schema: {id: int64, k: string, v: int64, %s: timestamp}, event_time: {%s}}\n", i, topic, f.column, f.eventTime())
	}
	text.WriteString("operators:\n")
	from, late := "in0", "op.late"
	if f.slow {
		text.WriteString("  slow: {from: in0, filter: id > 0}\n")
		from = "slow"
	}
	if _, joins := f.verb.(liveJoin); joins {
		other := "in1"
		if len(f.topics) == 1 {
			fmt.Fprintf(&text, "  even: {from: %s, filter: id %% 2 == 0}\n  odd: {from: %[1]s, filter: id %% 2 == 1}\n", from)
			from, other = "even", "odd"
		}
		from, late = fmt.Sprintf("{left: %s, right: %s}", from, other), "[op.left_late, op.right_late]"
	}
	key := ""
	if f.name == "writer" {
		key = ", key: k"
	}
	fmt.Fprintf(&text, "  op: {from: %s, %v}\nsinks:\n  out: {from: op, topic: %s%s}\n", from, f.verb, f.output(), key)
	if _, copies := f.verb.(liveCopy); !copies {
		fmt.Fprintf(&text, "  late: {from: %s, topic: %s}\n", late, f.lateOutput())
	}
	return text.String()
}

func (f liveFile) eventTime() string {
	idle := "never"
	if f.idle > 0 {
		idle = f.idle.String()
	}
	text := fmt.Sprintf("field: %s, out_of_order: %v, idle: %s", f.column, f.outOfOrder, idle)
	if f.waits {
		text += ", on_silence: wait"
	} else if f.hasClock() {
		text += ", on_silence: advance"
	}
	return text
}
