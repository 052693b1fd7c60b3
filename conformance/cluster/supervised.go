package cluster

import "syscall"

// CanIsolate returns why the machines have no namespaces of their own, or nil.
func (nw *Network) CanIsolate() error { return nw.noHub }

// IP returns the address of a machine of an isolated network.
func (m *Machine) IP() string { return m.ip }

// Supervise starts a further process on the machine. It may end by itself: the caller watches it, as a
// service manager does.
func (m *Machine) Supervise(name, program string, args ...string) *Process {
	m.nw.t.Helper()
	p := m.nw.spawn(m.ns, name, program, args...)
	p.mayEnd = true
	return p
}

// Pid returns the id of the process.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Terminate sends SIGTERM, and does not wait.
func (p *Process) Terminate() { p.signal(syscall.SIGTERM) }

// Exited reports whether the process has ended, and with which status.
func (p *Process) Exited() (status int, ended bool) {
	select {
	case <-p.ended:
		return p.cmd.ProcessState.ExitCode(), true
	default:
		return 0, false
	}
}
