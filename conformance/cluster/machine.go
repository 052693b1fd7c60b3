package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// Machine is an address, a disk and at most one process.
type Machine struct {
	nw      *Network
	name    string
	ns      *namespace // nil on loopback
	ip      string
	disk    string
	process *Process
	up      atomic.Bool // started, and not paused
}

// AddMachine connects a machine to the network. Its name has at most 15 bytes, like that of an interface.
func (nw *Network) AddMachine(name string) *Machine {
	nw.t.Helper()
	m := &Machine{nw: nw, name: name, disk: filepath.Join(nw.dir, name)}
	nw.must(os.Mkdir(m.disk, 0o755))
	nw.machines = append(nw.machines, m)
	if nw.hub == nil {
		return m
	}
	var err error
	m.ns, err = newNamespace()
	nw.must(err)
	m.ip = fmt.Sprint(subnet, len(nw.machines))
	nw.ip(nw.hub, "link add name %s type veth peer name eth0 netns %d", name, m.ns.thread)
	nw.ip(nw.hub, "link set dev %s master hub up", name)
	nw.ip(m.ns, "address add %s/24 dev eth0", m.ip)
	nw.ip(m.ns, "link set eth0 up")
	nw.ip(m.ns, "link set lo up")
	return m
}

func (m *Machine) String() string { return m.name }

// Disk returns the machine's directory, as its processes see it.
func (m *Machine) Disk() string { return m.disk }

// Address returns an address for a process to listen on. On loopback it has a free port instead of the given one.
func (m *Machine) Address(port int) string {
	if m.ns != nil {
		return fmt.Sprint(m.ip, ":", port)
	}
	return testseed.FreeAddress(m.nw.t)
}

// Launch starts the machine's process, and does not wait for it.
func (m *Machine) Launch(program string, args ...string) {
	m.nw.t.Helper()
	m.process = m.nw.spawn(m.ns, m.name, program, args...)
	m.up.Store(true)
}

// Relaunch starts a process again that has ended.
func (m *Machine) Relaunch() {
	m.nw.t.Helper()
	m.Launch(m.process.cmd.Path, m.process.cmd.Args[1:]...)
}

// Kill ends the process with SIGKILL.
func (m *Machine) Kill() {
	m.nw.t.Helper()
	m.process.Kill()
	m.up.Store(false)
}

// Stop ends the process with SIGTERM and expects exit status 0.
func (m *Machine) Stop() {
	m.nw.t.Helper()
	m.process.Stop()
	m.up.Store(false)
}

// Wait waits for the process to end by itself, and returns its exit status and its output.
func (m *Machine) Wait() (status int, output string) {
	m.nw.t.Helper()
	defer m.up.Store(false)
	return m.process.Wait(), m.process.Output()
}

// Pause freezes the process, like a suspended virtual machine, but its kernel still accepts connections.
func (m *Machine) Pause() {
	m.process.signal(syscall.SIGSTOP)
	m.up.Store(false)
}

// Resume ends a Pause.
func (m *Machine) Resume() {
	m.up.Store(true)
	m.process.signal(syscall.SIGCONT)
}
