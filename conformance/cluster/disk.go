package cluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace/conformance/install"
)

// diskBytes leaves room for a node's journal and its reserve of free space. The image file is sparse.
const diskBytes = 512 << 20

func (n *Node) image() string { return n.disk + ".ext4" }

func (n *Node) createDisk() {
	c := n.c
	c.t.Helper()
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		c.t.Skipf("this fault needs loop devices: %v", err)
	}
	c.must(os.WriteFile(n.image(), nil, 0o600))
	c.must(os.Truncate(n.image(), diskBytes))
	c.configure(n.ns, "mkfs.ext4", "-q", "-b", "4096", "-m", "0", n.image())
	n.mount()
}

// mount attaches a free loop device, which the kernel detaches when the mount ends.
func (n *Node) mount() { n.c.configure(n.ns, "mount", "--no-mtab", "-o", "loop", n.image(), n.disk) }

// PowerCut stops the nodes at the same moment and discards what they have not synced. They answer no
// packet, not even with a reset, until Start boots them. It needs Options.Disks.
func (c *Cluster) PowerCut(nodes ...*Node) {
	c.t.Helper()
	for _, n := range nodes {
		n.Pause()
	}
	for _, n := range nodes {
		n.awaitFrozen()
		c.must(dropUnsynced(n.ns.path(n.disk), n.image()))
	}
	for _, n := range nodes {
		n.drop("power", "input", "")
		n.drop("power", "output", "")
		n.Kill()
		c.configure(n.ns, "umount", "--no-mtab", n.disk)
		n.mount()
		n.poweredOff = true
	}
}

// awaitFrozen waits until SIGSTOP has reached every thread. One that still ran would see the disk fail and
// tell the other nodes, which a machine without power cannot.
func (n *Node) awaitFrozen() {
	n.c.Await("the process to stop", func() error {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", n.process.cmd.Process.Pid))
		for _, thread := range threads {
			if stat, _ := os.ReadFile(thread); !strings.Contains(string(stat), ") T ") {
				return fmt.Errorf("a thread is running: %.40s", stat)
			}
		}
		return err
	})
}

// boot reconnects the machine and gives it a new boot id, by which a node tells a power cut from a kill.
func (n *Node) boot() {
	var id [16]byte
	rand.Read(id[:])
	file := filepath.Join(n.c.dir, uuid(id))
	n.c.must(os.WriteFile(file, []byte(uuid(id)+"\n"), 0o444))
	n.c.configure(n.ns, "mount", "--no-mtab", "--bind", file, "/proc/sys/kernel/random/boot_id")
	n.deleteRules("power")
	n.poweredOff = false
}

// FillDisk takes all free space of the node's disk until free is called. It needs Options.Disks.
func (n *Node) FillDisk() (free func()) {
	c := n.c
	c.t.Helper()
	if !c.opts.Disks {
		c.t.Fatal("FillDisk needs Options.Disks")
	}
	f, err := os.Create(filepath.Join(n.ns.path(n.disk), "ballast"))
	c.must(err)
	defer f.Close()
	for _, size := range []int{1 << 20, 4096} {
		zeros := make([]byte, size)
		for err = nil; err == nil; {
			_, err = f.Write(zeros)
		}
		if !errors.Is(err, syscall.ENOSPC) {
			c.t.Fatal(err)
		}
	}
	return func() { c.must(os.Remove(f.Name())) }
}

// DelaySyncs makes every sync of the running node take longer, until restore is called. It needs strace.
func (n *Node) DelaySyncs(delay time.Duration) (restore func()) {
	c := n.c
	c.t.Helper()
	const syncs = "fsync,fdatasync,syncfs"
	tracer := c.spawn(n.ns, n.name+"-strace", install.Need(c.t, "strace"), "-f", "-o", os.DevNull, "-e", "trace="+syncs,
		"-e", fmt.Sprintf("inject=%s:delay_enter=%d", syncs, delay.Microseconds()), "-p", strconv.Itoa(n.process.cmd.Process.Pid))
	tracer.mayEnd = true
	c.Await("strace to attach", func() error {
		out := tracer.Output()
		if strings.Contains(out, "not permitted") {
			c.t.Skipf("this fault needs the right to trace a process: %s", out)
		}
		if !strings.Contains(out, "attached") {
			return fmt.Errorf("it printed %q", out)
		}
		return nil
	})
	tracer.mayEnd = false
	return tracer.Kill
}

// Wipe removes the data directory of a stopped node.
func (n *Node) Wipe() { n.c.must(os.RemoveAll(n.ns.path(n.data()))) }

func uuid(id [16]byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}
