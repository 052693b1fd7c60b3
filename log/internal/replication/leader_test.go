package replication

import (
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "rewrite golden files")

// memLog is a Log that holds the leader epoch of each offset.
type memLog struct {
	epochs   []int32
	start    int64
	unsynced int64
	horizon  Horizon
}

func (l *memLog) LogStart() int64                { return l.start }
func (l *memLog) LogEnd() int64                  { return int64(len(l.epochs)) }
func (l *memLog) Durable() int64                 { return l.LogEnd() - l.unsynced }
func (l *memLog) EpochBefore(offset int64) int32 { return l.epochs[offset-1] }
func (l *memLog) Horizon() Horizon               { return l.horizon }

func (l *memLog) EpochEnd(epoch int32) (int32, int64) {
	if end, _ := slices.BinarySearch(l.epochs, epoch+1); int64(end) > l.start {
		return l.epochs[end-1], int64(end)
	}
	return epoch, l.start
}

// TestLeaderScripts plays testdata/*.txt: inputs for node 1, which leads replicas on nodes 1
// to 3, each followed by its effects, indented. -update rewrites the effects.
//
//	lead epoch=N isr=1+2 [min=N] [fenced=NODE]       raises the partition epoch
//	append id=N end=N [acks=1]
//	synced end=N
//	fetch node=N offset=N [last=EPOCH] [start=N] [stamp=N] [epoch=N] [partition=N] [broker=N] [id=N]
//	leave node=N [epoch=N]
//	answer node=N
//	disconnect node=N
//	log [start=N] [horizon=N]                        a horizon is also its own stamp
//	wait seconds=N                                   followers may lag for 10
//	cancel id=N, refuse, resign, show
func TestLeaderScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts", err)
	}
	for _, file := range files {
		want, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		s := &script{t: t}
		s.leader = NewLeader(1, &s.log, 0, 10*time.Second)
		for line := range strings.Lines(string(want)) {
			s.play(line)
		}
		if got := s.out.String(); *update {
			if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		} else if got != string(want) {
			t.Errorf("%s differs (-update rewrites it):\n%s", file, got)
		}
	}
}

type script struct {
	t        *testing.T
	log      memLog
	leader   *Leader
	state    State
	now      time.Duration
	fetches  int64
	proposal Proposal
	args     map[string]string
	out      strings.Builder
}

func (s *script) printf(format string, args ...any) { fmt.Fprintf(&s.out, "  "+format+"\n", args...) }

func arg[T int32 | int64 | int](s *script, key string, otherwise T) T {
	if n, err := strconv.Atoi(s.args[key]); err == nil {
		return T(n)
	}
	return otherwise
}

func (s *script) play(line string) {
	if strings.HasPrefix(line, " ") {
		return
	}
	s.out.WriteString(line)
	words := strings.Fields(line)
	if len(words) == 0 || words[0] == "#" {
		return
	}
	s.args = map[string]string{}
	for _, w := range words[1:] {
		key, value, _ := strings.Cut(w, "=")
		s.args[key] = value
	}
	high := s.leader.HighWatermark()
	s.input(words[0])
	if now := s.leader.HighWatermark(); now != high {
		s.printf("high watermark %d", now)
	}
	for _, a := range s.leader.Acks() {
		if a.Err != nil {
			s.printf("fail %d: %v", a.ID, a.Err)
		} else {
			s.printf("acknowledge %d", a.ID)
		}
	}
	if p, ok := s.leader.Proposal(); ok {
		var nodes []int32
		for _, m := range p.ISR {
			nodes = append(nodes, m.Node)
		}
		s.proposal = p
		s.printf("propose %v", nodes)
	}
}

func (s *script) input(verb string) {
	l, node, end := s.leader, arg[int32](s, "node", 0), arg[int64](s, "end", 0)
	switch verb {
	case "lead":
		s.lead()
	case "append":
		for s.log.LogEnd() < end {
			s.log.epochs = append(s.log.epochs, s.state.LeaderEpoch)
		}
		l.Appended(s.now, uint64(arg(s, "id", 0)), end, s.args["acks"] == "")
	case "synced":
		l.Synced(end)
	case "fetch", "leave":
		s.fetch(node, verb == "leave")
	case "answer":
		s.answer(node)
	case "disconnect":
		l.Disconnected(node)
	case "log":
		horizon := arg(s, "horizon", s.log.horizon.Offset)
		s.log.start, s.log.horizon = arg(s, "start", s.log.start), Horizon{horizon, horizon}
	case "wait":
		s.now += time.Duration(arg(s, "seconds", 0)) * time.Second
		l.Tick(s.now)
	case "cancel":
		l.Cancel(uint64(arg(s, "id", 0)))
	case "refuse":
		l.ProposalRefused(s.now, s.proposal)
	case "resign":
		l.Resign(ErrEpochEnded)
	case "show":
		s.printf("low watermark %d, offsets available %t", l.LowWatermark(), l.OffsetsAvailable())
		if hold := l.Hold(); hold < math.MaxInt64 {
			s.printf("hold tombstones from %d", hold)
		}
	default:
		s.t.Fatalf("no input %q", verb)
	}
}

func (s *script) lead() {
	s.state = State{LeaderEpoch: arg[int32](s, "epoch", 0), PartitionEpoch: s.state.PartitionEpoch + 1, MinInSync: arg(s, "min", 1)}
	for node := int32(1); node <= 3; node++ {
		fenced := node == arg[int32](s, "fenced", 0)
		s.state.Replicas = append(s.state.Replicas, Replica{Member{node, 2}, fenced, !fenced})
		if strings.Contains(s.args["isr"], fmt.Sprint(node)) {
			s.state.ISR = append(s.state.ISR, node)
		}
	}
	s.leader.Lead(s.now, s.state)
}

func (s *script) fetch(node int32, leave bool) {
	s.fetches++
	f := Fetch{BrokerEpoch: arg[int64](s, "broker", 2), ID: uint64(arg(s, "id", s.fetches)), Leave: leave,
		LeaderEpoch: arg(s, "epoch", s.state.LeaderEpoch), PartitionEpoch: arg(s, "partition", s.state.PartitionEpoch),
		Offset: arg[int64](s, "offset", 0), LogStart: arg[int64](s, "start", 0), HorizonStamp: arg[int64](s, "stamp", 0)}
	if f.LastEpoch = arg[int32](s, "last", -1); f.LastEpoch < 0 && f.Offset > f.LogStart {
		f.LastEpoch = s.log.EpochBefore(f.Offset)
	}
	if !s.leader.Fetched(s.now, node, f) {
		s.printf("refused")
	}
}

func (s *script) answer(node int32) {
	due := s.leader.Due(node)
	if due == Idle {
		s.printf("nothing")
		return
	}
	read := s.leader.Wanted(node)
	a, _ := s.leader.Answer(s.now, node, read, read.From < read.To)
	s.printf("%s: %s", []string{Soon: "soon", Throttled: "throttled", Now: "now"}[due], []string{
		Records:  fmt.Sprintf("records %d to %d", read.From, read.To),
		Notice:   fmt.Sprintf("committed %d to %d", a.LogStart, a.HighWatermark),
		Diverged: fmt.Sprintf("epoch %d ends at %d", a.DivergingEpoch, a.DivergingEnd),
		Restart:  fmt.Sprintf("restart at %d", a.LogStart),
	}[a.Verdict])
}
