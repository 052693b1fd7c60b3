package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
)

const (
	allTargets  = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64,windows/arm64"
	mainPackage = module + "/cmd/millrace"

	// buildFlags are also those of .ci/env, so the tests run the packages that are released.
	buildFlags = "-buildvcs=false -trimpath -gcflags=all=-dwarf=false -tags=arrow_json_stdlib"
)

// A target is a GOOS and a GOARCH.
type target struct{ os, arch string }

var host = target{runtime.GOOS, runtime.GOARCH}

func parseTargets(list string) ([]target, error) {
	var targets []target
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(strings.Split(allTargets, ","), name) {
			return nil, fmt.Errorf("-targets: unknown platform %q: choose from %s", name, allTargets)
		}
		var t target
		t.os, t.arch, _ = strings.Cut(name, "/")
		if !slices.Contains(targets, t) {
			targets = append(targets, t)
		}
	}
	return targets, nil
}

func (t target) String() string { return t.os + "/" + t.arch }

func (t target) executable() string {
	if t.os == "windows" {
		return "millrace.exe"
	}
	return "millrace"
}

// environment overrides the caller's Go settings that would change the binary.
func (t target) environment() []string {
	return []string{
		"GOOS=" + t.os, "GOARCH=" + t.arch, "GOAMD64=v1", "GOARM64=v8.0",
		"GOFLAGS=" + buildFlags, "CGO_ENABLED=0", "GOEXPERIMENT=", "GOFIPS140=off", "GOWORK=off",
	}
}

// runGo runs the go command for t in the repository.
func (t target) runGo(args ...string) (string, error) {
	return output(repository, t.environment(), "go", args...)
}

// output runs a program in dir with additional environment variables, and returns its
// standard output without surrounding space.
func output(dir string, env []string, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	c := exec.Command(program, args...)
	c.Dir = dir
	c.Env = append(os.Environ(), env...)
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", c, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}
