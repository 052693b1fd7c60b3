package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// member is a node of a cluster that a test runs through the command line.
type member struct {
	*background
	args              []string
	data, addr, admin string
}

// startMember runs a server command at addresses of its own.
func startMember(t *testing.T, data string, args ...string) *member {
	t.Helper()
	m := launchMember(t, data, args...)
	m.until(t, "listening on")
	return m
}

// launchMember is startMember without the wait.
func launchMember(t *testing.T, data string, args ...string) *member {
	m := &member{data: data, addr: ownAddress(t), admin: ownAddress(t)}
	m.args = append(args, "--data", data, "--listen", m.addr, "--admin-listen", m.admin, "--sync", "os")
	m.background = start(t, m.args...)
	return m
}

// ask runs a command against the member.
func (m *member) ask(t *testing.T, stdin, command string) outcome {
	t.Helper()
	return millrace(t, stdin, append(strings.Fields(command), "--brokers", m.addr)...)
}

// join adds a node to the member's cluster.
func (m *member) join(t *testing.T) *member {
	t.Helper()
	invited := m.ask(t, "", "cluster invite")
	invited.want(t, 0)
	return startMember(t, t.TempDir(), "server", "--node-listen", ownAddress(t), "--join", invited.stdout)
}

// clusterReport is a part of what cluster info prints with -o json.
type clusterReport struct {
	ID                 string
	Brokers, Features  []any
	Topics, Partitions int
	Quorum             *struct{ Voters []int32 }
	Unreplicated       []string `json:"unreplicated_topics"`
}

func (m *member) info(t *testing.T) (info clusterReport) {
	t.Helper()
	o := m.ask(t, "", "cluster info -o json")
	if err := json.Unmarshal([]byte(o.stdout), &info); err != nil {
		t.Fatalf("%v: %+v", err, o)
	}
	return info
}

// untilPage waits until a page of the member's admin server holds all texts.
func (m *member) untilPage(t *testing.T, path string, texts ...string) {
	t.Helper()
	testwait.For(t, func() error {
		resp, err := http.Get("http://" + m.admin + path)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		page, _ := io.ReadAll(resp.Body)
		return holdsAll(string(page), texts...)
	})
}

// guideCluster runs the guide's commands for a cluster, with other addresses and directories. It
// returns the nodes in the order of their ids.
func guideCluster(t *testing.T) (nodes []*member) {
	t.Helper()
	page, err := os.ReadFile("../docs/guide/cluster.md")
	block := regexp.MustCompile("\n(SEEDS=[^`]*)```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("cluster.md shows no cluster on one machine: %v", err)
	}
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("s", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	own := map[string]string{}
	text := regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllStringFunc(string(block[1]), func(address string) string {
		own[address] = cmp.Or(own[address], ownAddress(t))
		return own[address]
	})
	seeds := regexp.MustCompile(`SEEDS=(\S+)`).FindStringSubmatch(text)[1]
	text = strings.NewReplacer("$SEEDS", seeds, "node.secret", secret, "\\\n", "").Replace(text)
	for _, line := range regexp.MustCompile(`(?m)^millrace (.*)$`).FindAllStringSubmatch(text, -1) {
		line := regexp.MustCompile(`--(listen|admin-listen|data) \S+`).ReplaceAllString(line[1], "")
		if command, isNode := strings.CutSuffix(line, "&"); isNode {
			nodes = append(nodes, launchMember(t, t.TempDir(), strings.Fields(command)...))
		} else {
			nodes[0].until(t, "listening on")
			nodes[0].ask(t, "", line).want(t, 0, "3 nodes are ready")
		}
	}
	place := func(m *member) string {
		m.until(t, "other nodes connect to")
		return regexp.MustCompile(`node \d of cluster`).FindString(m.stderr.String())
	}
	slices.SortFunc(nodes, func(a, b *member) int { return strings.Compare(place(a), place(b)) })
	return nodes
}

// parallelCluster marks a test that runs several nodes on real disks with the default timings.
func parallelCluster(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
}

// TestGuideClusterLosesNodes stops one node, then a second, and recovers from the third.
func TestGuideClusterLosesNodes(t *testing.T) {
	parallelCluster(t)
	nodes := guideCluster(t)
	last := nodes[2]
	last.ask(t, "", "topic create orders -p 3").want(t, 0)
	last.ask(t, "before\n", "produce orders").want(t, 0)
	last.ask(t, "", "group seek shop --to start --topic orders").want(t, 0)
	last.ask(t, "", "cluster info").want(t, 0, "voters [1 2 3]")
	id := last.info(t).ID

	if status := nodes[0].stop(t); status != 0 {
		t.Fatalf("node 1 ended with %d", status)
	}
	testwait.Until(t, "node 1 to be fenced", func() bool { return len(last.info(t).Brokers) == 2 })
	last.untilPage(t, "/readyz", "ready\n")
	last.ask(t, "after\n", "produce orders").want(t, 0)
	for _, step := range [][]string{
		{"consume orders", "before", "after"},
		{"cluster info", "node 1 is down (127.", "3 partitions (35 including internal topics)", "35 partitions have 2 of 3 replicas in sync"},
		{"topic describe orders", "out of sync [1]"},
		{"group list", "shop"},
		{"group describe shop", "lag          2"},
		{"txn list", "TRANSACTIONAL-ID"},
		{"config set topic/orders retention.ms=7200000"},
		{"config list topic/orders retention.ms", "7200000"},
	} {
		last.ask(t, "", step[0]).want(t, 0, step[1:]...)
	}
	last.ask(t, "", "cluster rebalance").want(t, 1, "node 1 is down")
	waiting := start(t, "cluster", "wait", "--brokers", last.addr)
	waiting.until(t, "node 1 is down")
	if status := waiting.stop(t); status != 1 {
		t.Errorf("an interrupted wait ended with %d", status)
	}

	nodes[1].stop(t)
	last.untilPage(t, "/readyz", "1 of 3 voters")
	outage := last.ask(t, "", "cluster info")
	outage.want(t, 0, "controller  none", "commits and pipelines stop", "1 of 3 voters", "in-sync replicas are unknown")
	if strings.Contains(outage.stdout, "replicas in sync") {
		t.Errorf("counts from before the outage are shown:\n%s", outage.stdout)
	}
	last.untilPage(t, "/v1/health", "commits and pipelines stop", "their state is unknown without a majority")
	last.stop(t)
	last.background = start(t, last.args...)
	last.untilPage(t, "/readyz", "starting", "1 of 3 voters")
	if status := last.stop(t); status != 0 {
		t.Errorf("a node that waited for a majority ended with %d:\n%s", status, last.stderr.String())
	}

	millrace(t, "yes\n", "cluster", "recover", "--data", last.data).want(t, 2, "nothing was changed")
	millrace(t, id+"\n", "cluster", "recover", "--data", last.data).want(t, 0, "retire 1 --dead", "retire 2 --dead")
	last.background = start(t, last.args...)
	last.until(t, "listening on")
	last.ask(t, "y\n", "cluster retire 1 --dead").want(t, 0, "node 1 is retired", "lack a replica")
	last.ask(t, "y\n", "cluster retire 2 --dead").want(t, 0, "node 2 is retired")
	last.join(t)
	last.ask(t, "recovered\n", "produce orders").want(t, 0)
	last.ask(t, "", "consume orders").want(t, 0, "before", "recovered")
}

// The guide's commands failed the second time. So did a member's whose --join came from an invite
// that had failed for want of a majority.
func TestClusterStartsAgain(t *testing.T) {
	parallelCluster(t)
	nodes := guideCluster(t)
	id := nodes[0].info(t).ID
	for _, m := range nodes {
		m.stop(t)
	}
	nodes[2].args = []string{"server", "--data", nodes[2].data, "--listen", nodes[2].addr, "--admin-listen", "none", "--join", ""}
	for _, m := range nodes {
		m.background = start(t, m.args...)
	}
	nodes[2].ask(t, "", "cluster wait --nodes 3 --max-wait 1m").want(t, 0, "3 nodes are ready")

	stray := startMember(t, t.TempDir(), "server")
	both := nodes[2].addr + "," + stray.addr
	for _, command := range []string{"wait", "info"} {
		millrace(t, "", "cluster", command, "--brokers", both).want(t, 1, "2 different clusters", id, stray.addr)
	}
}

// TestReleasedNodeGrowsAndRetires moves everything from a directory of the first release to
// new nodes.
func TestReleasedNodeGrowsAndRetires(t *testing.T) {
	parallelCluster(t)
	data := t.TempDir()
	unpack(t, filepath.Join("testdata", "releases", "2026-12-18", "data.tar.gz"), data)
	first := startMember(t, data, "server", "--node-listen", ownAddress(t))
	want := sortedLines(first.ask(t, "", "consume clicks").stdout)
	first.ask(t, "", "cluster invite").want(t, 2, "Finalize millrace.version 2?", "--yes")
	first.ask(t, "n\n", "cluster finalize").want(t, 2, "nothing was changed")
	if o := first.ask(t, "y\n", "cluster invite"); !regexp.MustCompile(`^mr-\S+\n$`).MatchString(o.stdout) {
		t.Fatalf("invite: %+v", o)
	}
	second := first.join(t)
	first.join(t)
	second.ask(t, "", "cluster wait").want(t, 0)
	second.ask(t, "", "cluster info").want(t, 0, "topics have one replica", "clicks")
	second.ask(t, "", "cluster rotate-ca").want(t, 0, "all nodes trust only the new authority")
	second.ask(t, "", "cluster wait").want(t, 0)

	second.ask(t, "", "topic alter clicks --replicas 4").want(t, 1, "only 3 nodes are up")
	second.ask(t, "", "topic alter clocks --replicas 2").want(t, 1, "does not exist")
	second.ask(t, "no\n", "topic alter clicks --replicas 2").want(t, 2, "to copy", "nothing was changed")
	second.ask(t, "yes\n", "topic alter clicks --replicas 2").want(t, 0, "reassigned")
	if info := second.info(t); slices.Contains(info.Unreplicated, "clicks") {
		t.Errorf("with one replica: %v", info.Unreplicated)
	}
	second.ask(t, "", "cluster info").want(t, 0, "1 topic has fewer than 3 replicas (clicks)")
	second.ask(t, "", "cluster rebalance --dry-run").want(t, 0, "FROM", "RECEIVES")
	second.ask(t, "", "cluster rebalance --yes").want(t, 0, "reassigned")
	second.ask(t, "", "cluster rebalance").want(t, 0, "nothing to move")
	second.ask(t, "", "cluster elect").want(t, 0)

	first.ask(t, "", "cluster retire 1 --dead --yes").want(t, 1, "node 1 is up")
	first.ask(t, "y\n", "cluster retire 1").want(t, 0, "Fewer than three", "node 1 is retired")
	if q := second.info(t).Quorum; q != nil && slices.Contains(q.Voters, 1) {
		t.Errorf("the retired node still votes: %+v", q)
	}
	if status := first.status(t); status != 0 || !strings.Contains(first.stderr.String(), "node 1 is retired") {
		t.Errorf("the retired node ended with %d:\n%s", status, first.stderr.String())
	}
	millrace(t, "", first.args...).want(t, 2, "was retired")
	if got := sortedLines(second.ask(t, "", "consume clicks").stdout); len(got) < 100 || !slices.Equal(got, want) {
		t.Errorf("read %d records of %d, or others", len(got), len(want))
	}
}

// TestCanceledMoveAndOfflinePartition interrupts and cancels a move that is throttled so that it
// cannot finish. Then it stops the only replica of a partition.
func TestCanceledMoveAndOfflinePartition(t *testing.T) {
	parallelCluster(t)
	first := startMember(t, t.TempDir(), "server", "--node-listen", ownAddress(t))
	var records strings.Builder
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range 1 << 19 { // several fetches' worth, also if compressed
		fmt.Fprintf(&records, "%016x", rng.Uint64())
		if i%64 == 63 {
			records.WriteByte('\n')
		}
	}
	first.ask(t, "", "topic create big").want(t, 0)
	first.ask(t, records.String(), "produce big").want(t, 0)
	second := first.join(t)
	first.ask(t, "", "cluster wait").want(t, 0)
	first.ask(t, "", "config set broker leader.replication.throttled.rate=1000").want(t, 0)
	moving := start(t, "topic", "alter", "big", "--replicas", "2", "--yes", "--brokers", first.addr)
	moving.until(t, "MiB to copy")
	outcome{moving.stop(t), "", moving.stderr.String()}.want(t, 1, "The cluster continues", "rebalance --cancel")
	first.ask(t, "", "topic describe big").want(t, 0, "adding [2]")
	first.untilPage(t, "/metrics", "reassigningpartitions 1\n", "underreplicatedpartitions 0\n")
	first.ask(t, "", "cluster rebalance").want(t, 1, "1 partition is still moving")
	first.ask(t, "", "cluster rebalance --cancel").want(t, 0, "canceled 1 reassignment")
	first.ask(t, "", "cluster info").want(t, 0, "1 topic has one replica (big)")

	first.ask(t, "", "topic create split -p 2 --replicas 1").want(t, 0)
	first.ask(t, "", "group seek shop --to start --topic split").want(t, 0)
	second.stop(t)
	first.untilPage(t, "/metrics", "offlinepartitionscount 1\n")
	first.ask(t, "", "topic describe split").want(t, 0, "no leader")
	first.ask(t, "", "group describe shop").want(t, 0, "has no leader")
	start(t, "consume", "split", "--brokers", first.addr).until(t, "waiting for a leader of split/")
	first.ask(t, "y\n", "cluster elect --unclean").want(t, 1, "Without a leader: split/", "all replicas are down")
}

func TestClusterCommandsRejectBadInput(t *testing.T) {
	t.Parallel()
	lone := startMember(t, t.TempDir(), "server")
	lone.ask(t, "", "cluster invite").want(t, 1, "--node-listen")
	lone.ask(t, "", "cluster rotate-ca").want(t, 1, "no authority to rotate")
	lone.ask(t, "", "cluster wait").want(t, 0, "1 node is ready")
	lone.ask(t, "", "cluster retire 1").want(t, 1, "the only node")
	lone.ask(t, "", "cluster retire 7").want(t, 1, "no node 7")
	lone.ask(t, "", "cluster retire seven").want(t, 2, "not a node id")
	lone.ask(t, "", "cluster retire 1 --accept-data-loss").want(t, 2, "needs --dead")
	lone.ask(t, "", "cluster elect orders").want(t, 1, "does not exist")
	lone.ask(t, "", "topic alter orders").want(t, 2, "needs --replicas")
	lone.ask(t, "", "run p.yaml --join mr-x").want(t, 2, "as a client")
	millrace(t, "", "run", "p.yaml", "--node-listen", "127.0.0.1:0").want(t, 2, "needs --data")
	millrace(t, "", "server", "--data", t.TempDir(), "--join", "").want(t, 2, "--join is empty")
}

// plan --data started a stopped member on a copy in memory. The other nodes then refused the
// real directory as an old copy, for good.
func TestPlanDoesNotStartAMember(t *testing.T) {
	t.Parallel()
	m := startMember(t, t.TempDir(), "server", "--node-listen", ownAddress(t))
	m.ask(t, "", "cluster invite").want(t, 0)
	m.stop(t)
	millrace(t, "", "plan", counted(t, "hourly", "count()"), "--data", m.data).want(t, exitUsage, "belongs to a cluster", "--brokers")
}
