//go:build !linux

package cluster

import (
	"errors"
	"os/exec"
)

var errNotLinux = errors.New("only Linux has namespaces")

// namespace is always nil here, which stands for the host.
type namespace struct{ thread int }

func newNamespace() (*namespace, error)             { return nil, errNotLinux }
func (*namespace) start(cmd *exec.Cmd) error        { return cmd.Start() }
func (*namespace) withNetwork(f func() error) error { return f() }
func (*namespace) path(inside string) string        { return inside }
func (*namespace) close()                           {}
func dropUnsynced(_, _ string) error                { return errNotLinux }
