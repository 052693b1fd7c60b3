package meta

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/log/internal/core"
)

// Notice is a Controller's duty to write a log line. Args alternate keys and values.
type Notice struct {
	Level   slog.Level
	Message string
	Args    []any
}

// ElectionCounts counts partitions that got a new leader. An election is unclean if the leader
// may lack committed records. As a Controller's duty it holds the elections of one batch.
type ElectionCounts struct{ Clean, Unclean uint64 }

// report collects the log lines of one decision. They are written once its batch is committed,
// with a summary of what the batch did to partitions, and dropped if it changed nothing.
type report struct {
	causes    []Notice
	immediate []Notice // written even without a batch
}

func (r *report) info(message string, args ...any) {
	r.causes = append(r.causes, Notice{slog.LevelInfo, message, args})
}

func (r *report) warn(message string, args ...any) {
	r.causes = append(r.causes, Notice{slog.LevelWarn, message, args})
}

func (r *report) now(message string) {
	r.immediate = append(r.immediate, Notice{Level: slog.LevelInfo, Message: message})
}

// publish adds the duties that report a batch of records, which changes the image before.
func (r *report) publish(out *core.Duties, token core.Token, before *Image, records []Record) {
	var s summary
	for _, record := range records {
		switch record := record.(type) {
		case *Broker:
			s.starting = record.NodeID
		case *Partition:
			s.add(before, record)
		}
	}
	for _, n := range r.causes {
		if s.changed > 0 {
			n.Args = append(n.Args, "partitions", s.changed)
		}
		if s.elected > 0 {
			n.Args = append(n.Args, "new_leaders", s.elected)
		}
		out.AddAfter(token, n)
	}
	alarm := func(level slog.Level, partitions []string, message string, args ...any) {
		if len(partitions) > 0 {
			out.AddAfter(token, Notice{level, message, append([]any{"partitions", someOf(partitions)}, args...)})
		}
	}
	alarm(slog.LevelWarn, s.offline, "partitions have no leader until a node with all their records is up", "nodes", sorted(s.awaited))
	alarm(slog.LevelError, s.stranded, `partitions have no leader because every replica may have lost records: start all their nodes, then run "millrace cluster elect --unclean"`)
	alarm(slog.LevelWarn, s.unclean, "unclean election: acknowledged records may be lost")
	if s.elected > 0 {
		out.AddAfter(token, ElectionCounts{Clean: uint64(s.elected - len(s.unclean)), Unclean: uint64(len(s.unclean))})
	}
}

// summary is what a batch does to existing partitions.
type summary struct {
	starting         int32 // the node that the batch registers, or 0
	changed, elected int
	unclean          []string
	offline          []string // lose their leader, and wait for a member of the ELR
	awaited          []int32  // those members
	stranded         []string // lose the last member of ISR and ELR
}

func (s *summary) add(before *Image, p *Partition) {
	old := before.Partition(p.Topic, p.Index)
	if old == nil {
		return
	}
	name := func() string { return fmt.Sprintf("%s/%d", before.Topic(p.Topic).Name, p.Index) }
	s.changed++
	switch {
	case p.Leader == -1 && len(p.ELR) == 0 && len(old.ISR)+len(old.ELR) > 0:
		s.stranded = append(s.stranded, name())
	case p.Leader == old.Leader:
	case p.Leader == -1 && p.Complete(s.starting): // it leads again in a moment
	case p.Leader == -1:
		s.offline = append(s.offline, name())
		s.awaited = append(s.awaited, without(p.ELR, s.awaited...)...)
	default:
		s.elected++
		if p.UncleanEpoch != old.UncleanEpoch {
			s.unclean = append(s.unclean, name())
		}
	}
}

// someOf lists the first few names in alphabetical order and counts the rest.
func someOf(names []string) string {
	const few = 3
	names = slices.Sorted(slices.Values(names))
	if len(names) <= few {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
}
