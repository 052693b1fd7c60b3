// Package revision builds a benchmark on the source of another git revision.
package revision

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Build builds a program of today's directory bench, such as "./bench/peers", on the source of a revision, and
// returns its path. The source stays in the user's cache directory, so that Go's build cache helps the next time.
func Build(ctx context.Context, revision, program string) (string, error) {
	found, err := exec.CommandContext(ctx, "git", "rev-parse", "--show-toplevel", "--verify", "--end-of-options", revision+"^{commit}").Output()
	if err != nil {
		return "", fmt.Errorf("%s is not a revision of the git repository in this directory", revision)
	}
	checkout, commit, _ := strings.Cut(strings.TrimSpace(string(found)), "\n")
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "millrace-bench", fmt.Sprintf("%.12s-%.4x", commit, sha256.Sum256([]byte(checkout))))
	fmt.Fprintf(os.Stderr, "building %s in %s\n", revision, dir)
	// In v0.3.0, the oldest revision that builds, five packages of the benchmark's imports are not yet in internal.
	const script = `mkdir -p "$1" && git archive "$2" | tar -x -C "$1" && rm -rf "$1/bench" && cp -R bench "$1" && cd "$1" &&
		{ [ -d internal/console ] || find bench -name '*.go' -exec sed -i.orig -E 's#millrace/internal/(console|registry)"#millrace/\1"#
			s#millrace/internal/kafka/(client|record)"#millrace/log/\1"#; s#millrace/internal/schemas/registryclient"#millrace/connectors/registryclient"#' {} +; } &&
		go build -buildvcs=false -o bin/ "$3"`
	build := exec.CommandContext(ctx, "sh", "-c", script, "sh", dir, commit, program)
	build.Dir, build.Stderr = checkout, os.Stderr
	if err := build.Run(); err != nil {
		return "", fmt.Errorf("build on %s: %w", revision, err)
	}
	return filepath.Join(dir, "bin", filepath.Base(program)), nil
}
