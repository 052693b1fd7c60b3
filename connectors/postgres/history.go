package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// history identifies a server's log.
//
// That is not enough for a server whose disk was set back: it keeps its timeline and its slot, and soon reuses
// the LSNs. But its slot is then behind what was read. So a stream begins at the last commit that was read, or
// where the slot is if that is later, and checks the way up to the positions:
//
//  1. That commit must come again, with the same time.
//  2. No change of a member may lie between its own last commit and its position.
//  3. Nothing is confirmed before the stream has passed it, so a crash leaves the evidence in the slot.
type history struct {
	system   string
	timeline int64
	end      lsn
	switches string // the timeline's history file, if a member has read an earlier timeline
}

// commit identifies a transaction.
type commit struct {
	LSN  lsn   `json:"lsn"`
	Time int64 `json:"time,omitempty"` // 0 if there is no transaction, but only the place since which there was none
}

// anyTime is the time of a commit whose position lacks it.
const anyTime = -1

func (s *session) identify(ctx context.Context) error {
	row, err := s.command(ctx, "IDENTIFY_SYSTEM")
	if err != nil {
		return err
	}
	s.history = history{system: row[0], timeline: pg.Int(row[1]), end: parseLSN(row[2])}
	for _, m := range s.members {
		if o := m.pos.Origin; o.System == s.history.system && o.Timeline < s.history.timeline {
			if row, err = s.command(ctx, fmt.Sprint("TIMELINE_HISTORY ", s.history.timeline)); err == nil {
				s.history.switches = row[1]
			}
			break
		}
	}
	return err
}

// sharedUpTo returns how far the log is that of an origin, or 0 if it does not descend from that.
func (h history) sharedUpTo(o *origin) lsn {
	switch {
	case o.System != h.system:
		return 0
	case o.Timeline == h.timeline:
		return h.end
	}
	for line := range strings.Lines(h.switches) {
		if words := strings.Fields(line); len(words) >= 2 && pg.Int(words[0]) == o.Timeline {
			return parseLSN(words[1])
		}
	}
	return 0
}

func (h history) judge(p *position) connectors.Verdict {
	o := &p.Origin
	switch read, end := p.reach(), h.sharedUpTo(o); {
	case o.System != h.system:
		return o.shared(capture.Reversible("the server is another cluster than the one that the source has been reading"))
	case read > end:
		return o.shared(capture.Broken("the source has read timeline %d up to %v, but the server has it only up to %v: "+
			"it has lost commits in a failover or a restore", o.Timeline, read, end))
	}
	return capture.Fine
}

// rereadFrom returns where a stream can begin that checks the history, and the last commit that was read, if any.
func (s *session) rereadFrom() (from lsn, last commit) {
	from = maxLSN
	for _, m := range s.members {
		own := m.pos.Last
		from = min(from, own.LSN)
		if own.Time != 0 && own.LSN > last.LSN {
			last = own
		}
	}
	return min(max(from, last.LSN), s.floor), last
}

// diverged returns the error for a stream that is not the one that was read.
func (s *session) diverged(ctx context.Context, at lsn) error {
	return s.stopIfBroken(ctx, func(m *member) connectors.Verdict {
		return m.origin.Load().shared(capture.Broken("the server's WAL at %v is not what the source has read: the server was restored from a backup or a disk snapshot", at))
	})
}
