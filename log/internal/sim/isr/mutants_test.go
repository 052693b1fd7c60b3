package isr

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testseed"
)

// A mutation replaces a piece of a file under log/internal. In the replacement, @ stands for
// the original and BROKEN for whether the rule is left out in this run.
type mutation struct{ rule, file, original, replacement string }

// mutations break the rules that keep records. Those of one rule apply together.
var mutations = []mutation{
	{"a follower fetches from its durable end", "replication/follower.go", "f.log.Durable() < end", "@ && !BROKEN"},
	{"a follower truncates by leader epoch", "replication/follower.go", "end = min(end, a.DivergingEnd)",
		"end = map[bool]int64{false: min(end, a.DivergingEnd), true: f.high}[BROKEN]"},
	{"records continue the log where the fetch ended", "replication/follower.go", "a.ID != f.fetch.ID", "@ && !(BROKEN && a.Verdict == Records)"},
	{"only the newest answer truncates", "replication/follower.go", "a.ID != f.fetch.ID", "@ && !(BROKEN && a.Verdict == Diverged)"},
	{"a follower truncates before it takes the high watermark", "replication/follower.go", "case Diverged:",
		"@ if BROKEN { f.high = min(a.HighWatermark, offset) };"},
	{"the high watermark waits for proposed members", "replication/fetches.go", "f.inSync || f.proposed", "@ && !BROKEN"},
	{"the high watermark stands still below the minimum", "replication/leader.go", "if !l.TooFewInSync()", "@ || BROKEN"},
	{"a new leader withholds its end offset", "replication/leader.go", "return l.high >= l.epochStart", "@ || BROKEN"},
	{"a refusal ends no proposal", "replication/isr.go", "l.joinsAfter = now", "if BROKEN { l.endProposal() }; @"},
	{"the ISR comes from the metadata", "meta/revision.go", "r.touch, r.restart = touch", "@ && !BROKEN"},
	{"the ISR comes from the metadata", "sim/isr/replica_test.go", "func(response any, _ *meta.Image) {", `@
		own := r.b.image.Partition(r.ref().Topic, r.index)
		if BROKEN && r.leader == leader && response.([]error)[0] == nil && own.Epoch == p.PartitionEpoch {
			granted := *own
			granted.ISR = nil
			for _, m := range p.ISR { granted.ISR = append(granted.ISR, m.Node) }
			r.lead(&granted)
		}`},
	{"a member joins with its broker epoch", "meta/isr.go", "b.Epoch != m.BrokerEpoch", "@ && !BROKEN"},
	{"a wrong clock deletes nothing", "meta/sessions.go", "offset.Abs() <= MaxClockOffset", "@ || BROKEN"},
	{"a follower that missed a tombstone restarts", "replication/fetches.go", "f.Offset < a.Horizon.Offset", "@ && !BROKEN"},
	{"a damaged replica leaves ISR and ELR", "meta/isr.go", "if r.lastComplete(req.NodeID)", "@ || BROKEN"},
	{"a restart begins a leader epoch", "meta/revision.go", "r.LeaderEpoch++", "if !BROKEN || r.Leader != -1 && p.Leader != -1 { @ }"},
	{"only ISR and ELR are elected", "meta/revision.go", "(r.unclean ||", "@ BROKEN ||"},
	{"after a power cut even the last member leaves the ISR", "meta/brokers.go", "case intact:",
		"case intact, BROKEN && slices.Equal(r.ISR, []int32{b.NodeID}):"},
	{"a killed process has lost nothing", "meta/brokers.go", "b.PreviousEpoch == SameBoot", "@ && !BROKEN"},
	{"a lower minimum empties the ELR", "meta/revision.go", "touch || restart || p.Leader == -1", "!BROKEN && @"},
	{"a move waits for its new replicas", "meta/reassign.go", "_, adding, removing := r.Reassignment()",
		"@; if BROKEN && len(without(adding, r.Adding...)) == 0 { adding, removing = nil, nil }"},
	{"draining ends with the process", "meta/brokers.go", "b.Retiring = false,", "b.Retiring = BROKEN && old != nil && old.Draining,"},
	{"old metadata removes no directory", "replica/role.go", "b == nil || b.Epoch != self.Epoch", "(@) && !BROKEN"},
}

// restoreMutations break the rules that matter only once a disk is restored.
var restoreMutations = []mutation{
	{"a follower keeps committed records", "replication/follower.go", "!a.Compacted &&", "@ !BROKEN &&"},
	{"a disputed leader is deposed", "meta/isr.go", "r.LeaderEpoch == d.LeaderEpoch", "@ && !BROKEN"},
	{"a leader gives way to a longer log", "replication/isr.go", "f.Offset <= l.end ||", "@ BROKEN ||"},
}

// tierMutations break the rules of package tier. Where it does I/O, they break its model.
var tierMutations = []mutation{
	{"only stable records are uploaded", "sim/isr/uploader_test.go", "l.lastStable(l.high)", "map[bool]int64{false: @, true: l.high}[BROKEN]"},
	{"only the current leader commits an object", "meta/tier.go", "s.Leader(p.LeaderEpoch) != l", "@ && !BROKEN"},
	{"an object begins at the end of the tier", "meta/tier.go", "req.From != s.End", "@ && !BROKEN"},
	{"eviction waits for the commit", "sim/isr/uploader_test.go", "u.log.deleteBelow(", "if BROKEN && u.uncommitted != nil { evictable = u.uncommitted.To }; @"},
	{"readers follow the chain", "tier/chain.go", "link := Link{Object: byID[id]}", "@; for _, o := range listed { if BROKEN && o.To == to { link.Object = o } }"},
	{"a leader that ends below the tier restarts", "tier/border.go", "case end < s.End:", "@ if BROKEN { return false };"},
	{"a leader that differs from the tier restarts", "tier/border.go", "case s.LastEpoch < 0 ||", "@ BROKEN ||"},
	{"only objects below the start are deleted", "sim/isr/uploader_test.go", "o.To <= u.doomed", "@ || BROKEN && o.From < u.doomed"},
	{"only an offset below the start is out of range", "tier/border.go", "return Unknown", "if BROKEN { return Deleted }; @"},
	{"a follower inherits its leader's producers", "sim/isr/tiered_test.go", "r.log.producers = inherited", "if !BROKEN { @ }"},
	{"a leader inherits the tier's producers", "sim/isr/tiered_test.go", "r.log.producers = last.producers", "if !BROKEN { @ }"},
	{"an object lists aborts beyond its end", "sim/isr/uploader_test.go", "_, o.aborted = l.replay(l.end)", "@; if BROKEN { _, o.aborted = l.replay(to) }"},
	{"a fork stops deletions", "tier/chain.go", "overlap || end > s.End", "(@) && !BROKEN"},
	{"an empty tier remembers its last object", "meta/tier.go", "if s.Start == s.End {", "@ if BROKEN { s.Last = 0 };"},
}

var tierRestoreMutations = []mutation{
	{"a log that ends below the tier leaves ISR and ELR", "sim/isr/replica_test.go", "l.end < r.tier.End", "@ && !BROKEN"},
}

// suites names the test that must notice each mutation.
var suites = []struct {
	test      string
	mutations []mutation
}{
	{"TestNothingCommittedIsLost", mutations},
	{"TestRestoredDiskLosesNothing", restoreMutations},
	{"TestTierLosesNothing", tierMutations},
	{"TestRestoredDiskBehindTheTier", tierRestoreMutations},
}

// A simulation that passes proves little unless it fails when a rule is missing. This builds
// the simulation once with all mutations, and runs it with one rule broken at a time.
func TestMutantsAreFound(t *testing.T) {
	overlay := writeOverlay(t) // always, to find the mutations that no longer fit the code
	testseed.Long(t)
	program := filepath.Join(t.TempDir(), "mutants.test")
	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("build the mutants: %v\n%s", err, out)
	}
	for _, suite := range suites {
		runMutants(t, program, suite.test, suite.mutations)
	}
}

func runMutants(t *testing.T, program, test string, all []mutation) {
	for i, m := range all {
		if i > 0 && all[i-1].rule == m.rule {
			continue
		}
		t.Run(m.rule, func(t *testing.T) {
			t.Parallel()
			run := exec.Command(program, "-test.run", test)
			run.Env = append(os.Environ(), "BROKEN_RULE="+m.rule)
			out, _ := run.CombinedOutput()
			finding := regexp.MustCompile(`seed \d+: .*`).Find(out)
			if finding == nil {
				t.Fatalf("no check fails without this rule:\n%s", out)
			}
			t.Logf("%s", finding)
		})
	}
}

// writeOverlay writes the mutated files, and returns the argument for go's -overlay.
func writeOverlay(t *testing.T) string {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	root, err := filepath.Abs("../..")
	must(err)
	sources := map[string]string{}
	var all []mutation
	for _, suite := range suites {
		all = append(all, suite.mutations...)
	}
	for _, m := range all {
		path := filepath.Join(root, m.file)
		if sources[path] == "" {
			text, err := os.ReadFile(path)
			must(err)
			sources[path] = string(text)
		}
		if n := strings.Count(sources[path], m.original); n != 1 {
			t.Fatalf("%s has %q %d times: adapt the mutation %q to the new code", m.file, m.original, n, m.rule)
		}
		mutated := strings.NewReplacer("@", m.original, "BROKEN", fmt.Sprintf("(brokenRule == %q)", m.rule)).Replace(m.replacement)
		sources[path] = strings.Replace(sources[path], m.original, mutated, 1)
		pkg := filepath.Dir(path)
		sources[filepath.Join(pkg, "broken.go")] = "package " + filepath.Base(pkg) + `; import "os"; var brokenRule = os.Getenv("BROKEN_RULE")`
	}
	dir, replace := t.TempDir(), map[string]string{}
	for path, text := range sources {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		must(os.WriteFile(replace[path], []byte(text), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	must(err)
	must(os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	return filepath.Join(dir, "overlay.json")
}
