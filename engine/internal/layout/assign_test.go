package layout

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// claimsOf parses workers such as "A3:01", which has version A and `workers: 3`, and holds shards 0 and 1.
// "~2" makes it warm for shard 2 of 3. They are named a, b, c and so on.
func claimsOf(workers string, l *Layout) (claims []Claim) {
	for i, text := range strings.Fields(workers) {
		text, warm, _ := strings.Cut(text, "~")
		text, assigned, _ := strings.Cut(text, ":")
		c := Claim{Worker: Worker{Name: string(rune('a' + i))}, Layout: l}
		c.Setup = Setup{Version: text[:1], Workers: int(text[1] - '0'), Partitions: 6}
		for _, shard := range assigned {
			c.Assigned = append(c.Assigned, int(shard-'0'))
		}
		if warm != "" {
			c.Warm = SetOf(Partitions(Place(6, 3), int(warm[0]-'0')))
		}
		claims = append(claims, c)
	}
	return claims
}

func TestAssign(t *testing.T) {
	distributed, cut := &Layout{Epoch: 1, Shards: 3, Version: "A"}, &Layout{Epoch: 2, Shards: 3, Version: "A", Cut: true}
	for _, test := range []struct {
		name, workers string
		layout        *Layout
		want          string // the version, the target, and each worker's shards
	}{
		{"the first start", "A3 A3 A3 A3", nil, "A 3: 0 1 2 -"},
		{"one worker keeps the pipeline whatever the versions", "B1 B1 A1:0", nil, "A 1: - - 0"},
		{"the warm standby takes over", "A3:0 A3:2 A3~2 A3~1", distributed, "A 3: 0 2 - 1"},
		{"a survivor runs two", "A3:0 A3:2~1", distributed, "A 2: 0 12"},
		{"an idle worker relieves it", "A3:0 A3:12 A3~1", distributed, "A 3: 0 2 1"},
		{"shard 0 stays", "A3:02 A3:1 A3~0", distributed, "A 3: 0 1 2"},
		{"a stray version", "A3:0 A3:1 A3:2 B9", distributed, "A 3: 0 1 2 -"},
		{"a tie", "B3 A3:012", distributed, "A 1: - 012"},
		{"a tie without a holder", "B3 A3", cut, "A 1: - 012"},
		{"a tie after the switch", "A3 B3:012", cut, "B 1: - 012"},
		{"the old version drains", "B3 B3 A3:012", distributed, "B 2: - - 012"},
		{"the new one follows the cut", "B3 B3 A3:012", cut, "B 2: 02 1 -"},
		{"the old one has crashed", "B3 B3 B3", distributed, "B 3: 0 1 2"},
		{"a restart with a new version gives up the shard", "B3:0 A3:12", distributed, "A 1: - 012"},
		{"most workers' value counts", "A2:0 A2:1 A4:2 B4", distributed, "A 2: 0 1 2 -"},
		{"the larger in a tie", "A2:0 A2:1 A4:2 A4", distributed, "A 4: 0 1 2 3"},
		{"more workers than partitions", "A9 A9 A9 A9 A9 A9 A9", nil, "A 6: 0 1 2 3 4 5 -"},
	} {
		r := Assign(claimsOf(test.workers, test.layout))
		got := fmt.Sprintf("%s %d:", r.Version, r.Target)
		for _, w := range r.Workers {
			got += " "
			for _, shard := range w.Assigned {
				got += strconv.Itoa(shard)
			}
			if len(w.Assigned) == 0 {
				got += "-"
			}
		}
		if got != test.want {
			t.Errorf("%s: %s gives %q, want %q", test.name, test.workers, got, test.want)
		}
	}
}

func TestTheLaterClaimCounts(t *testing.T) {
	claims := claimsOf("A2:1 A2:0 A2:1", &Layout{Shards: 2, Version: "A"})
	claims[0].Generation, claims[2].Generation = 4, 7
	if r := Assign(claims); holderOf(r.Workers, 1) != 2 {
		t.Errorf("a worker that woke from a pause took its shard back: %v", r.Workers)
	}
}

func randomClaims(random *rand.Rand) (claims []Claim) {
	partitions, versions, values := 1+random.IntN(12), 1+random.IntN(3), 1+random.IntN(8)
	version := func() string { return string(rune('A' + random.IntN(versions))) }
	for i := range 1 + random.IntN(9) {
		c := Claim{Worker: Worker{Name: strconv.Itoa(i)}, Generation: random.Int32N(3), Warm: Set{byte(random.Uint32())}}
		c.Setup = Setup{Version: version(), Workers: max(1, values-random.IntN(2)), Partitions: partitions}
		for range random.IntN(3) {
			c.Assigned = append(c.Assigned, random.IntN(8)-1)
		}
		if random.IntN(3) == 0 {
			c.Layout = &Layout{Epoch: uint64(i), Shards: 1 + random.IntN(partitions), Cut: random.IntN(2) == 0, Version: version()}
		}
		claims = append(claims, c)
	}
	return claims
}

func TestAssignKeepsItsRules(t *testing.T) {
	for seed := range testseed.Range(testseed.Size(3000, 20_000)) {
		random := rand.New(rand.NewPCG(seed, 0))
		claims := randomClaims(random)
		r := Assign(claims)
		if fault := faultOf(r); fault != "" {
			t.Fatalf("seed %d: %s: %+v", seed, fault, r)
		}
		for i := range claims {
			claims[i].Assigned = r.Workers[i].Assigned
		}
		random.Shuffle(len(claims), func(i, j int) { claims[i], claims[j] = claims[j], claims[i] })
		if again := Assign(claims); !reflect.DeepEqual(again, r) {
			t.Fatalf("seed %d: a rebalance without news turns %+v into %+v", seed, r, again)
		}
		if l := r.Layout.Summary(); l.Distributed() && l.Version == r.Version && r.Limit > 1 {
			if l.Epoch, l.Cut = l.Epoch+1, true; r.OutdatedBy(l) {
				t.Fatalf("seed %d: an ordinary cut outdates %+v", seed, r)
			}
		}
	}
}

// faultOf returns a rule that a roster breaks, or "".
func faultOf(r *Roster) string {
	var all []int
	followed := map[int32]bool{}
	for _, w := range r.Workers {
		all = append(all, w.Assigned...)
		for _, shard := range w.Assigned {
			switch {
			case !r.allows(w, shard):
				return "a shard is with the wrong version"
			case shard >= r.Running && len(w.Assigned) > 1:
				return "the holder of a future shard has another"
			case shard > 0 && slices.ContainsFunc(r.Workers, func(o Worker) bool { return r.allows(o, shard) && len(o.Assigned) < len(w.Assigned)-1 }):
				return "a worker could relieve another"
			}
		}
		if runs := len(w.Assigned) > 0 && w.Assigned[0] < r.Running; runs != (r.Why(w) == "") {
			return "only those that stand by say why"
		}
		for _, p := range r.Follow(w, r.Running) {
			if slices.Contains(w.Assigned, int(Place(r.Partitions, r.Running)[p])) {
				return "a worker follows what it runs"
			}
			followed[p] = followed[p] || len(w.Assigned) == 0
		}
	}
	slices.Sort(all)
	if len(all) != r.ShardCount() || len(slices.Compact(all)) != r.ShardCount() {
		return "the shards are not assigned once each"
	}
	hasStandby := slices.ContainsFunc(r.Workers, func(w Worker) bool { return len(w.Assigned) == 0 })
	for p := range int32(r.Partitions) {
		if hasStandby && !followed[p] {
			return "no standby follows a partition"
		}
	}
	return ""
}

// Each worker in turn is replaced by one of version B, which starts before or after the old one stops.
func TestARollingUpdateSwitchesOnce(t *testing.T) {
	for seed := range testseed.Range(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		n := 2 + random.IntN(5)
		l := &Layout{Shards: n, Version: "A"}
		claims, versions := claimsOf(strings.Repeat(fmt.Sprintf("A%d ", n), n), l), "A"
		rebalance := func() (r *Roster) {
			for i := range claims {
				claims[i].Layout = l
			}
			r = Assign(claims)
			for i, c := range claims {
				claims[i].Assigned = r.Find(c.Name).Assigned
			}
			if !strings.HasSuffix(versions, r.Version) {
				versions += r.Version
			}
			return r
		}
		settle := func() {
			if r := rebalance(); r.Version != l.Version {
				l = &Layout{Epoch: l.Epoch + 1, Shards: n, Version: l.Version, Cut: true}
				rebalance()
				l = &Layout{Epoch: l.Epoch + 1, Shards: n, Version: r.Version}
				rebalance()
			}
		}
		settle()
		for _, i := range random.Perm(n) {
			old := string(rune('a' + i))
			steps := []func(){
				func() { claims = slices.DeleteFunc(claims, func(c Claim) bool { return c.Name == old }) },
				func() {
					claims = append(claims, Claim{Worker: Worker{Name: fmt.Sprint(random.Uint64()), Setup: Setup{Version: "B", Workers: n, Partitions: 6}}})
				},
			}
			for _, step := range random.Perm(2) {
				steps[step]()
				settle()
			}
		}
		if versions != "AB" {
			t.Fatalf("seed %d: with %d workers the versions were %s", seed, n, versions)
		}
	}
}
