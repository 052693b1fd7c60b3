// Package peerkit installs what a peer of the benchmarks needs into a directory of a cache, and starts the pinned DuckDB.
package peerkit

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const duckDBVersion = "2.0.1"

// DuckDBSteps install DuckDB's Python package and its command line.
var DuckDBSteps = [][]string{
	{"python3", "-m", "pip", "install", "--quiet", "--target", ".", "duckdb==" + duckDBVersion, "duckdb-cli==" + duckDBVersion},
}

// Cache returns the default directory of all kits.
func Cache() string {
	cache, _ := os.UserCacheDir() // else the working directory
	return filepath.Join(cache, "millrace-peers")
}

// Install empties dir, writes the files there and runs the steps in it, unless it has done so with the same files and steps.
func Install(ctx context.Context, dir string, files map[string][]byte, steps [][]string) error {
	digest := sha256.New()
	fmt.Fprint(digest, files, steps)
	done := filepath.Join(dir, fmt.Sprintf("installed-%.8x", digest.Sum(nil)))
	if _, err := os.Stat(done); err == nil {
		return nil
	}
	fmt.Fprintln(os.Stderr, "installing", dir)
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := WriteFiles(dir, files); err != nil {
		return err
	}
	for _, step := range steps {
		cmd := exec.CommandContext(ctx, step[0], step[1:]...)
		cmd.Dir = dir
		cmd.Stdout = os.Stderr
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("install %s: %s: %w", dir, step[0], err)
		}
	}
	return os.WriteFile(done, nil, 0o644)
}

// WriteFiles creates dir, and the files in it.
func WriteFiles(dir string, files map[string][]byte) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// DuckDB returns a command that runs SQL and dot commands with the DuckDB that is installed in dir. It uses DuckDB's own command line,
// since Python takes longer to start.
func DuckDB(dir string, threads int, commands ...string) *exec.Cmd {
	exe, err := filepath.Abs(filepath.Join(dir, "duckdb_cli", "duckdb"))
	cmd := exec.Command(exe, "-init", os.DevNull, "-c", fmt.Sprintf("SET threads = %d", threads))
	for _, command := range commands {
		cmd.Args = append(cmd.Args, "-c", command)
	}
	cmd.Err = err
	return cmd
}
