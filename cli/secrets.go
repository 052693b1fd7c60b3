package cli

import (
	"fmt"
	"os"
	"runtime"
	"slices"
)

// secrets returns the paths of a client's key and password files.
func (s *securityFlags) secrets() []string {
	return []string{s.pair.key, s.password.path, s.oauth.File}
}

// secrets returns the paths of a node's key and password files.
func (n *nodeFlags) secrets() []string {
	return []string{n.listen.pair.key, n.cluster.key, n.cluster.secret, n.first.password.path}
}

// warnExposed warns about each file that other local users can read. It does not fail: keys
// mounted into containers often have such a mode, and rejecting them would encourage copying.
func (a *app) warnExposed(files ...string) {
	if runtime.GOOS == "windows" { // file modes do not reflect access there
		return
	}
	slices.Sort(files)
	for _, name := range slices.Compact(files) {
		info, err := os.Stat(name)
		if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o044 == 0 {
			continue // a missing file is reported elsewhere; a pipe is private
		}
		a.term.warn("notice", fmt.Sprintf("%s is a secret that other users of this machine can read (mode %04o): chmod 600 %[1]s", name, info.Mode().Perm()))
	}
}
