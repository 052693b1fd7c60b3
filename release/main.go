// Command release builds Millrace's archives, Linux packages and container images, with
// checksums. It needs only Go, and it neither signs nor publishes. In the repository's root:
//
//	go run -C release . -version v1.2.3
//
// It is a module of its own, so programs that import Millrace do not depend on packaging libraries.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// repository is the root of the source tree, as seen from this module.
const repository = ".."

// options holds the command's flags.
type options struct{ version, targets, out string }

func main() {
	var o options
	flag.StringVar(&o.version, "version", "", "version, such as v1.2.3 or v1.2.3-rc.1 (default: the commit's tag, or "+untagged+")")
	flag.StringVar(&o.targets, "targets", allTargets, "platforms to build for")
	flag.StringVar(&o.out, "out", "dist", "output directory, absolute or relative to the repository's root")
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "release: unexpected argument %q: use -version, -targets or -out\n", flag.Arg(0))
		os.Exit(2)
	}
	if err := run(o, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(o options, progress io.Writer) error {
	targets, err := parseTargets(o.targets)
	if err != nil {
		return err
	}
	s, err := newStamp(o.version)
	if err != nil {
		return err
	}
	if !filepath.IsAbs(o.out) {
		if o.out, err = filepath.Abs(filepath.Join(repository, o.out)); err != nil {
			return err
		}
	}
	work, err := os.MkdirTemp("", "millrace-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	r := release{stamp: s, work: work, out: o.out, progress: progress}
	return r.build(targets)
}
