package host

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// A leader died before two new voters had heard each other. One logged an error, then they
// elected a successor.
func TestOnlyALastingMinorityIsLogged(t *testing.T) {
	var out strings.Builder
	l := &loop{logger: slog.New(slog.NewTextHandler(&out, nil))}
	v := &view{Quorum: quorum.Quorum{LeaderNode: 1, Term: 1}}
	for id := int32(1); id <= 3; id++ {
		v.Voters = append(v.Voters, netDirectory(id).RaftID())
		v.Members = append(v.Members, quorum.MemberStatus{NodeID: id, Directory: netDirectory(id), Reachable: id == 2})
	}
	l.logChanges(v, v)
	v.LeaderNode = -1
	for want, tick := range []int{1, quorum.SilenceTicks + 1} {
		l.ticks = tick
		l.logChanges(v, v)
		if got := out.String(); strings.Count(got, "no majority") != want || strings.Contains(got, "recover") {
			t.Errorf("at tick %d: %s", tick, got)
		}
	}
}
