package log

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// The directories in testdata/releases open with everything that its README lists, get no
// entry that their own program would refuse, and survive a power cut at every call of the
// switch to feature level 2.
func TestReleasedDirectoriesOpen(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob("testdata/releases/*/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no archives: %v", err)
	}
	for _, archive := range archives {
		if strings.Contains(archive, "cluster-") {
			continue
		}
		release := filepath.Base(filepath.Dir(archive))
		t.Run(release+"/"+filepath.Base(archive), func(t *testing.T) {
			t.Parallel()
			large := strings.Contains(archive, "journal")
			if large && (testing.Short() || !testseed.Full()) {
				t.Skip("it unpacks to 84 MiB")
			}
			disk := unpackRelease(t, archive)
			n := openNode(t, disk, releaseOptions, releasedTier(t, archive))
			addr := serve(t, n)
			checkRelease(t, n, addr)
			checkLevel3(t, archive, n, addr)
			checkReleasedImport(t, archive, addr)
			if large {
				var want []string
				for i := range 160 {
					want = append(want, fmt.Sprint(i, "=", i))
				}
				for p := range int32(16) {
					expectReleased(t, addr, "wide", p, want)
				}
			}
			if release != "ce40516" {
				return // it is beyond level 1 already
			}
			if names, err := disk.List(releaseDir); fmt.Sprint(names) != "[LOCK journal metadata node quarantine topics]" {
				t.Errorf("at level 1 the directory holds %v (%v)", names, err)
			}

			cuts := powerCutsDuring(t, disk, func() { finalizeLevel2(t, n) })
			if testing.Short() || large || !testseed.Full() {
				cuts = cuts[len(cuts)/2:][:1]
			}
			for _, cut := range cuts {
				t.Run(cut.where, func(t *testing.T) {
					n := openNode(t, cut.disk, releaseOptions)
					finalizeLevel2(t, n)
					checkRelease(t, n, serve(t, n))
					checkNoShareGroups(t, n)
				})
			}
		})
	}
}

// A released directory becomes the first node of three, and the other two serve its contents.
func TestReleasedDirectoryFoundsACluster(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes")
	}
	t.Parallel()
	c := newCluster(t, 0, releaseOptions)
	c.machines[1] = c.newMachine()
	c.machines[1].disk = unpackRelease(t, "testdata/releases/ce40516/killed.tar.gz")
	c.start(1)
	finalizeLevel2(t, c.node(1))
	c.add()
	c.add()
	c.awaitFormed()

	all := []int32{1, 2, 3}
	moved, err := c.admin().AlterPartitionAssignments(within(t), kadm.AlterPartitionAssignmentsReq{
		"orders": {0: all, 1: all}, "prices": {0: all}, "payments": {0: all},
	})
	if err != nil || moved.Error() != nil {
		t.Fatal(err, moved.Error())
	}
	c.awaitPartitions("three copies", func(_ *meta.Topic, p *meta.Partition) bool { return len(p.ISR) == 3 })
	c.crash(1)
	c.awaitInSync()
	checkRelease(t, c.node(2), c.addr(2))
	checkNoShareGroups(t, c.node(2))
}

// The directories of a released cluster open at other addresses, and lose nothing with any node.
func TestReleasedClustersOpen(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes")
	}
	t.Parallel()
	archives, err := filepath.Glob("testdata/releases/*/cluster-*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no archives: %v", err)
	}
	for _, archive := range archives {
		if !testseed.Full() && filepath.ToSlash(archive) != "testdata/releases/a31245e9/cluster-killed.tar.gz" {
			continue // that one holds the most
		}
		t.Run(strings.TrimPrefix(filepath.ToSlash(archive), "testdata/releases/"), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 0, releaseOptions, releasedTier(t, archive))
			addresses := map[int32]string{1: unusedAddress(t), 2: unusedAddress(t), 3: unusedAddress(t)}
			for id := int32(1); id <= 3; id++ {
				m := c.newUninvited(func(o *Options) {
					o.DataDir, o.Cluster.Listen = fmt.Sprintf("n%d/log", id), addresses[id]
					o.Cluster.dial = func(ctx context.Context, to int32, _ string) (net.Conn, error) {
						return c.Dialer(id)(ctx, to, addresses[to])
					}
				})
				m.disk = unpackRelease(t, archive)
				c.machines[id] = m
			}
			c.start(1, 2, 3)
			c.awaitFormed()
			checkRelease(t, c.node(1), c.addr(1))
			checkLevel3(t, archive, c.node(1), c.addr(1))
			checkReleasedImport(t, archive, c.addr(1))
			for _, i := range c.rng.Perm(3)[:testseed.Size(1, 3)] {
				id := int32(i + 1)
				c.crash(id)
				c.awaitInSync()
				checkReleasedRecords(t, c.addr(id%3+1))
				c.start(id)
				c.awaitInSync()
			}
			for id, m := range c.machines {
				if names, err := m.disk.List(m.opts.DataDir + "/quarantine"); len(names) > 0 {
					t.Errorf("node %d has set aside %v (%v)", id, names, err)
				}
			}
		})
	}
}

const releaseDir = "data/log"

func releaseOptions(o *Options) {
	o.DataDir, o.OffsetsRetention = releaseDir, -1
	o.CompactionInterval = time.Hour // the tests expect the records of prices that the release left uncompacted
	o.Authorize, o.SuperUsers = true, []string{"User:ANONYMOUS"}
}

// unpackRelease returns a disk with an archive's files. Partition 0 of wide, the only large
// topic, loses the unsynced end of its segment as in a power cut, so that the journal matters.
func unpackRelease(t *testing.T, archive string) *vfstest.Mem {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f, err := os.Open(archive)
	check(err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	check(err)
	disk := vfstest.NewMem()
	var logs []string
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			for _, dir := range logs {
				check(disk.SyncAll(dir))
			}
			return disk
		}
		check(err)
		if h.FileInfo().IsDir() {
			check(disk.MkdirAll(h.Name))
			if path.Base(h.Name) == "log" {
				logs = append(logs, path.Clean(h.Name))
			}
			continue
		}
		if strings.Contains(h.Name, "/0/") && h.Size > 1<<20 {
			h.Size -= 20_000
		}
		to, err := disk.Create(h.Name)
		check(err)
		_, err = io.CopyN(to, r, h.Size)
		check(err)
		check(to.Close())
	}
}

// powerCutsDuring returns the disk as a power cut leaves it before each change, and at the end.
func powerCutsDuring(t *testing.T, disk *vfstest.Mem, do func()) []powerCut {
	var mu sync.Mutex
	var cuts []powerCut
	rng := seeded(t)
	cut := func(where string) []powerCut {
		mu.Lock()
		defer mu.Unlock()
		cuts = append(cuts, powerCut{where: where, disk: disk.CrashClone(rng)})
		return cuts
	}
	disk.Inject(func(op vfstest.Op, name string) error {
		// Partitions change only by checkpoints that happen to run now, and by the hundreds.
		if op.Changes() && !strings.Contains(name, "/topics/") {
			cut(fmt.Sprintf("before %v of %s", op, path.Base(name)))
		}
		return nil
	})
	do()
	disk.Inject(nil)
	return cut("afterwards")
}

// finalizeLevel2 returns once storage has written the last file of the switch.
func finalizeLevel2(t *testing.T, n *Node) {
	ctx := within(t)
	if _, err := host.Ask[any](ctx, n.meta, meta.FinalizeFeature{Name: "millrace.version", Level: meta.ClusterLevel}); err != nil {
		t.Fatal(err)
	}
	testwait.For(t, func() error {
		_, err := n.opts.FS.Stat(releaseDir + "/boot")
		return err
	})
}

// checkReleasedRecords compares the topics without transactions with what every archive holds.
func checkReleasedRecords(t *testing.T, addr string) {
	for p, start := range []int{0, 5} {
		var want []string
		for i := start; i < 40; i++ {
			want = append(want, fmt.Sprintf("%d=order-%d-%d", i, p, i))
		}
		expectReleased(t, addr, "orders", int32(p), want)
	}
	prices := []string{"1="}
	for i := 47; i < 60; i++ {
		prices = append(prices, fmt.Sprintf("%d=price-%d", i, i))
	}
	expectReleased(t, addr, "prices", 0, prices)
}

// checkRelease compares a node with what every archive holds.
func checkRelease(t *testing.T, n *Node, addr string) {
	checkReleasedRecords(t, addr)

	// The open transaction has timed out, or the producer's next instance aborts it.
	ctx, quick := within(t), kgo.RetryBackoffFn(func(tries int) time.Duration { return time.Duration(tries*tries) * 5 * time.Millisecond })
	if _, epoch, err := client(t, addr, quick, kgo.TransactionalID("payer")).ProducerID(ctx); err != nil || epoch == 0 {
		t.Fatalf("producer epoch %d: %v", epoch, err)
	}
	expectReleased(t, addr, "payments", 0, []string{"0=committed", "5=plain"})

	adm := kadm.NewClient(client(t, addr, quick))
	ends, err := adm.OffsetForLeaderEpoch(ctx, kadm.OffsetForLeaderEpochRequest{"orders": {0: 0}})
	if err != nil || ends["orders"][0].EndOffset != 20 {
		t.Errorf("the first leader epoch: %+v, %v", ends, err)
	}
	for group, want := range map[string]int64{"classic": 7, "consumer": 11} {
		if offsets, err := adm.FetchOffsets(ctx, group); err != nil || offsets["orders"][0].At != want {
			t.Errorf("offsets of %s: %+v, %v", group, offsets, err)
		}
	}
	if groups, err := adm.DescribeGroups(ctx, "classic"); err != nil || len(groups["classic"].Members) != 1 {
		t.Errorf("%+v, %v", groups, err)
	}
	if groups, err := adm.DescribeConsumerGroups(ctx, "consumer"); err != nil || len(groups["consumer"].Members) != 1 {
		t.Errorf("%+v, %v", groups, err)
	}
	checkReleasedSecurity(t, n, adm)
}

func checkReleasedSecurity(t *testing.T, n *Node, adm *kadm.Client) {
	ctx := within(t)
	quotas, err := adm.DescribeClientQuotas(ctx, false, nil)
	if err != nil || len(quotas) != 1 || *quotas[0].Entity[0].Name != "ann" || quotas[0].Values[0].Value != 1<<20 {
		t.Errorf("quotas %v, %v", quotas, err)
	}
	found, err := adm.DescribeACLs(ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).
		Operations(kadm.OpAny).Allow().AllowHosts().Deny().DenyHosts())
	var acls []string
	for _, f := range found {
		for _, a := range f.Described {
			acls = append(acls, fmt.Sprintf("%v %s %v %v %s", a.Permission, a.Principal, a.Operation, a.Pattern, a.Name))
		}
	}
	if slices.Sort(acls); !slices.Equal(acls, []string{"ALLOW User:ann READ LITERAL orders", "DENY User:bob WRITE PREFIXED pay"}) {
		t.Errorf("ACLs %q, %v", acls, err)
	}
	addr := serveOn(t, n, ListenerOptions{SASL: everyMechanism})
	for _, user := range []string{"ann", "bob"} {
		if resp := enter(dial(t, addr), 2, user, user+"-test-password"); resp.ErrorCode != 0 {
			t.Errorf("%s cannot log in: error %d", user, resp.ErrorCode)
		}
	}
}

// expectReleased compares a partition's committed records, as offset=value.
func expectReleased(t *testing.T, addr, topic string, partition int32, want []string) {
	t.Helper()
	cl := client(t, addr, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableFetchSessions(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	defer cl.Close()
	var got []string
	for _, r := range consume(t, cl, len(want)) {
		got = append(got, fmt.Sprintf("%d=%s", r.Offset, strings.TrimSpace(string(r.Value))))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s/%d has %q, want %q", topic, partition, got, want)
	}
}
