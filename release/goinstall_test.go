package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestFromGit fetches Millrace as users do. That fails on a replace directive, on a file name
// that modules forbid, and on an embedded file that git ignores.
func TestFromGit(t *testing.T) {
	t.Parallel()
	need(t, "git")
	env := append(publish(t), privateModuleCache(t)...)

	t.Run("go install", func(t *testing.T) {
		dir := t.TempDir()
		mustRun(t, dir, append(env, "GOBIN="+dir), "go", "install", mainPackage+"@latest")
		contains(t, mustRun(t, dir, nil, "./millrace", "version"), "millrace "+testVersion+" ")
		copyFiles(t, dir, ".", "pipeline.example.yaml")
		contains(t, mustRun(t, dir, nil, "./millrace", "run", "pipeline.example.yaml", "--listen=none", "--admin-listen=none"), "guitars")
	})

	// These are the steps in the example's README.
	t.Run("custom operator", func(t *testing.T) {
		dir := t.TempDir()
		copyFiles(t, dir, "examples/custom-operator", "ewma.go", "jumps.go", "main.go", "pipeline.yaml")
		mustRun(t, dir, env, "go", "mod", "init", "example.com/mine")
		mustRun(t, dir, env, "go", "get", module+"@latest")
		mustRun(t, dir, env, "go", "mod", "tidy")
		mustRun(t, dir, env, "go", "build")
		contains(t, mustRun(t, dir, nil, "./mine", "version"), "millrace "+testVersion+" ", "in example.com/mine")
		contains(t, mustRun(t, dir, nil, "./mine", "run", "pipeline.yaml", "--listen=none", "--admin-listen=none"), "ewma", "boots")
	})
}

// publish commits the working tree, uncommitted changes included, to a new repository and tags
// it. It returns an environment in which git finds that repository at the module's URL.
func publish(t *testing.T) []string {
	remote := t.TempDir()
	env := []string{
		"GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://" + remote + ".insteadOf", "GIT_CONFIG_VALUE_0=" + homepage,
		"GIT_ALLOW_PROTOCOL=file",
	}
	writing := append([]string{"GIT_DIR=" + remote, "GIT_INDEX_FILE=" + filepath.Join(remote, "index")}, env...)
	for _, command := range []string{
		"init --bare",
		"--work-tree=. add --all",
		"--work-tree=. -c user.name=test -c user.email=test@example.com -c gc.auto=0 commit -m snapshot",
		"tag " + testVersion,
	} {
		mustRun(t, repository, writing, "git", strings.Fields(command)...)
	}
	return env
}

// privateModuleCache returns an environment that keeps the made-up version out of the real
// module cache. That cache serves as the first proxy, and with -trimpath the dependencies need no
// second compilation. Millrace's own packages do, so they are not optimized.
func privateModuleCache(t *testing.T) []string {
	mustRun(t, repository, host.environment(), "go", "list", "-deps", mainPackage) // downloads them, checked against go.sum
	cache, proxy, _ := strings.Cut(mustRun(t, repository, nil, "go", "env", "GOMODCACHE", "GOPROXY"), "\n")
	return append(host.environment(),
		"GOMODCACHE="+t.TempDir(), "GONOPROXY="+module, "GOSUMDB=off", "GOGC=400",
		"GOPROXY=file://"+cache+"/cache/download,"+strings.TrimSuffix(proxy, ",direct"),
		"GOFLAGS="+buildFlags+" -modcacherw -ldflags=-s '-gcflags="+module+"/...=-N -l -dwarf=false'",
	)
}

// copyFiles copies files from a directory of the repository.
func copyFiles(t *testing.T, to, from string, names ...string) {
	for _, name := range names {
		text := read(t, filepath.Join(repository, from), name)
		if err := os.WriteFile(filepath.Join(to, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
