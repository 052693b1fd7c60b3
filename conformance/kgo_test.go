package conformance

import (
	"context"
	"flag"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const kgoPackage = "github.com/twmb/franz-go/pkg/kgo"

// gateTime bounds kgo's suite in the gate. A busy machine may need most of it.
const gateTime = 8 * time.Minute

var (
	kgoRecords = flag.Int("kgo.records", 0, "records of each test of kgo's suite (0: 10000, with CONFORMANCE_FULL=1 500000)")
	kgoRun     = flag.String("kgo.run", "", "run only the tests of kgo's suite that match")
	kgoKill    = flag.Bool("kgo.kill", false, "kill the node with SIGKILL and restart it while kgo's suite runs (also by CONFORMANCE_FULL=1)")
)

// full asks for the long form of every test of this package.
func full() bool { return os.Getenv("CONFORMANCE_FULL") == "1" }

func records(short int) int {
	switch {
	case *kgoRecords > 0:
		return *kgoRecords
	case full():
		return 500_000
	}
	return short
}

// kgo's own integration suite, at the version that go.mod pins.
func TestKgoSuite(t *testing.T) {
	s := startServer(t, []string{"plaintext", "sasl_plaintext"}, firstUser(t)...)
	n := records(10_000)
	timeout := gateTime
	if full() || n > 10_000 {
		timeout = time.Hour
	}
	t.Logf("%d records per test", n)
	result := runKgo(t, s.addr(0), n, timeout, *kgoRun, "KGO_TEST_SCRAM_SEEDS="+s.addr(1), "KGO_TEST_SCRAM="+user+":"+password+":256")
	result.judge(t, "allow/kgo.txt")
}

// The same while the node is killed again and again: whatever was acknowledged must
// be there, once, when it is back. The suite takes a refused connection for a failure
// where it joins a group, with any broker, so its clients come through a door that
// stays open while the node is down.
func TestKgoSuiteUnderKill(t *testing.T) {
	if !*kgoKill && !full() {
		t.Skip("minutes: run it with -kgo.kill or CONFORMANCE_FULL=1")
	}
	seed := testseed.Get(t)
	n := records(100_000)
	t.Logf("%d records per test", n)
	door := openDoor(t)
	s := startServer(t, []string{"plaintext"}, "--advertise", door.addr())
	door.leadTo(s.addr(0))
	ctx, cancel := context.WithCancel(t.Context())
	killed := make(chan int)
	go func() { killed <- s.killAgainAndAgain(ctx, rand.New(rand.NewPCG(seed, 0))) }()
	runKgoUnderKills(t, door.addr(), n)
	cancel()
	t.Logf("killed %d times", <-killed)
}

// How long a node lives before it is killed. A start gives every member its whole session
// again, as in Kafka; so a member that has gone for good is noticed only by a node that
// lives longer than a session, which is 20 s in the suite's classic groups and 45 s in
// consumer groups, and until then its partitions wait.
const minLife, maxLife = 50 * time.Second, 80 * time.Second

// killAgainAndAgain kills and restarts the node at random moments until ctx ends,
// and returns how often.
func (s *server) killAgainAndAgain(ctx context.Context, rng *rand.Rand) (times int) {
	for {
		select {
		case <-ctx.Done():
			return times
		case <-time.After(minLife + time.Duration(rng.Int64N(int64(maxLife-minLife)))):
		}
		s.stop(syscall.SIGKILL)
		times++
		if err := s.start(); err != nil {
			s.t.Errorf("restart %d after SIGKILL: %v", times, err)
			return times
		}
	}
}

// interruptedByKill matches a test's complaint about a correct answer to a request that a kill has interrupted.
// Applications retry after these, but the suite does not:
//   - The outcome of a change is unknown if the controller dies before it answers.
//   - A classic group is stored with its assignment, so a new coordinator does not know who has joined since.
var interruptedByKill = regexp.MustCompile(`REQUEST_TIMED_OUT|unable to join group session: UNKNOWN_MEMBER_ID`)

// runKgoUnderKills runs the suite and judges it. Tests that a kill has interrupted get two more attempts.
func runKgoUnderKills(t *testing.T, broker string, records int, env ...string) {
	t.Helper()
	result := runKgo(t, broker, records, time.Hour, *kgoRun, env...)
	for range 2 {
		tests := result.failedOnlyWith(interruptedByKill)
		if len(tests) == 0 {
			break
		}
		t.Logf("repeating what a kill has interrupted: %v", tests)
		again := runKgo(t, broker, records, time.Hour, "^("+strings.Join(tests, "|")+")$", env...)
		maps.Copy(result.ended, again.ended)
		maps.Copy(result.output, again.output)
	}
	result.judge(t, "allow/kgo-kill.txt")
}

func TestOnlyInterruptedTestsAreRepeated(t *testing.T) {
	const timedOut = "    a_test.go:7: resource error: REQUEST_TIMED_OUT: The request timed out.\n"
	const unknown = "    a_test.go:8: unable to join group session: UNKNOWN_MEMBER_ID\n"
	const duplicate = "    a_test.go:9: saw a record twice\n"
	s := &suite{ended: map[string]string{}, output: map[string][]string{}}
	add := func(test, outcome string, output ...string) { s.ended[test], s.output[test] = outcome, output }
	add("", "fail")
	add("TestConfig", "fail", timedOut)
	add("TestGroup", "fail")
	add("TestGroup/a", "fail", unknown)
	add("TestGroup/b", "pass")
	add("TestMixed", "fail")
	add("TestMixed/a", "fail", unknown)
	add("TestMixed/b", "fail", duplicate)
	add("TestLogged", "fail", "[01:00:00 1][WARN] retrying; err: REQUEST_TIMED_OUT\n", duplicate)
	add("TestCleanUp", "fail", duplicate, timedOut)
	add("TestPassed", "pass", timedOut)
	add("TestPanicked", "unfinished", timedOut)
	if got, want := s.failedOnlyWith(interruptedByKill), []string{"TestConfig", "TestGroup"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// runKgo runs the suite's tests that match a pattern against a node.
func runKgo(t *testing.T, broker string, records int, timeout time.Duration, pattern string, env ...string) *suite {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout+time.Minute)
	defer cancel()
	args := []string{"test", "-json", "-vet=off", "-count=1", "-timeout=" + timeout.String(), "-run=" + pattern}
	cmd := exec.CommandContext(ctx, "go", append(args, kgoPackage)...)
	cmd.Env = append(append(os.Environ(), "KGO_SEEDS="+broker, "KGO_TEST_RF=1", "KGO_TEST_RECORDS="+strconv.Itoa(records)), env...)
	start := time.Now()
	result := runSuite(t, cmd)
	t.Logf("kgo's suite took %s", time.Since(start).Round(time.Second))
	return result
}
