package workercmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// none stands in a cell whose value is absent or unknown.
const none = "-"

// sharingNotes returns what holds the pipeline up, and why figures are missing.
func sharingNotes(p pipeview.Pipeline) (lines []string) {
	if p.Waiting != nil {
		var awaited []string
		for _, s := range p.Shards {
			if slices.Contains(p.Waiting.Shards, s.Shard) && s.Worker == "" {
				awaited = append(awaited, fmt.Sprintf("shard %d (no worker)", s.Shard))
			} else if slices.Contains(p.Waiting.Shards, s.Shard) {
				awaited = append(awaited, fmt.Sprintf("shard %d (worker %s)", s.Shard, s.Worker))
			}
		}
		lines = append(lines, fmt.Sprintf("the others have waited %s for %s", seconds(p.Waiting.Seconds, time.Second), strings.Join(awaited, " and ")))
	}
	if slices.ContainsFunc(p.Shards, func(s pipeview.Shard) bool { return s.Draining }) {
		lines = append(lines, "the shards are draining: they read no source until the layout has changed")
	}
	if len(p.Workers) > 0 && len(p.Shards) == 0 {
		lines = append(lines, fmt.Sprintf("its shards are not shown: that needs read on the topics %s.splits and %[1]s.shards", p.Name))
	}
	if p.MixedBuilds != "" {
		lines = append(lines, p.MixedBuilds)
	}
	if p.Warning != "" {
		lines = append(lines, p.Warning)
	}
	return lines
}

func shardRows(p pipeview.Pipeline) [][]string {
	var state, input int
	for _, s := range p.Shards {
		state, input = state+s.StatePartitions, input+s.InputPartitions
	}
	rows := [][]string{{"SHARD", "WORKER", "EPOCH", "STATE", "INPUT", "ROWS SINCE REBALANCE", "LAG", "BEHIND", "WATERMARK", "STANDBYS"}}
	for _, s := range p.Shards {
		stateShare := "all"
		behind := none
		watermark := none
		if state > 0 {
			stateShare = fmt.Sprintf("%d/%d", s.StatePartitions, state)
		}
		if s.LagSeconds != nil {
			behind = seconds(*s.LagSeconds, 100*time.Millisecond)
		}
		if !s.Watermark.IsZero() {
			watermark = s.Watermark.Format(time.RFC3339)
		}
		rows = append(rows, []string{
			strconv.Itoa(s.Shard), cmp.Or(s.Worker, none), strconv.FormatUint(s.Epoch, 10), stateShare, fmt.Sprintf("%d/%d", s.InputPartitions, input),
			count(s.RowsIn), count(s.LagRows), behind, watermark, cmp.Or(strings.Join(s.Standbys, ", "), none),
		})
	}
	return rows
}

func workerRows(p pipeview.Pipeline) [][]string {
	rows := [][]string{{"WORKER", "STATUS", "HOST", "VERSION", "BUILD", "CONSOLE", "ROLE"}}
	for _, w := range p.Workers {
		role := strings.TrimSuffix("standby: "+w.Why, ": ")
		for i, shard := range w.Shards {
			if i == 0 {
				role = fmt.Sprint("shard ", shard)
			} else {
				role += fmt.Sprint(", shard ", shard)
			}
		}
		rows = append(rows, []string{w.Name, cmp.Or(string(w.State), none), cmp.Or(w.Host, none), cmp.Or(w.Version, none), cmp.Or(w.Build, none), cmp.Or(w.Console, none), role})
	}
	return rows
}

func count(n *int64) string {
	if n == nil {
		return none
	}
	return term.Thousands(*n)
}
