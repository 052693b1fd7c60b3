package main

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

const (
	module   = "github.com/millrace/millrace"
	homepage = "https://" + module
	licence  = "Apache-2.0"
	summary  = "Stream processor with a built-in Kafka-compatible log"
)

// A release turns the source tree into artifacts. For each target it gathers a bundle in
// memory, and each format is a function from that bundle to bytes.
//
// The same commit, version and Go toolchain give the same bytes, because:
//
//  1. The build flags are fixed, and the binary records no path.
//  2. Modes and owners come from this program, never from the file system.
//  3. Every timestamp is the stamp's date.
//  4. Entries are sorted by name.
type release struct {
	stamp
	work     string // temporary directory for binaries
	out      string
	progress io.Writer
	sums     bytes.Buffer // of the artifacts so far, in sha256sum's format
}

// A bundle is everything that the artifacts of one target are made of.
type bundle struct {
	stamp
	target
	assets
	binary   []byte
	licences []file
}

// An artifact is one file of a release.
type artifact struct {
	name string
	pack func(*bundle) ([]byte, error)
}

func (r *release) build(targets []target) error {
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	program, err := r.compile(host)
	if err != nil {
		return err
	}
	common, err := gatherAssets(program, r.stamp)
	if err != nil {
		return err
	}
	for _, t := range targets {
		b, err := r.bundle(t, common)
		if err != nil {
			return fmt.Errorf("%s: %w", t, err)
		}
		if err := r.pack(b); err != nil {
			return err
		}
	}
	return r.write("SHA256SUMS", r.sums.Bytes())
}

// compile builds the binary for t, once, and returns its path.
func (r *release) compile(t target) (string, error) {
	program := filepath.Join(r.work, t.os, t.arch, t.executable())
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	fmt.Fprintf(r.progress, "compiling %s for %s\n", r.version, t)
	ldflags := fmt.Sprintf("-ldflags=-s -w -X %[1]s/cli.version=%[2]s -X %[1]s/cli.revision=%[3]s", module, r.version, r.revision)
	_, err := t.runGo("build", ldflags, "-o", program, mainPackage)
	return program, err
}

func (r *release) bundle(t target, common assets) (*bundle, error) {
	program, err := r.compile(t)
	if err != nil {
		return nil, err
	}
	b := &bundle{stamp: r.stamp, target: t, assets: common}
	if b.binary, err = os.ReadFile(program); err != nil {
		return nil, err
	}
	b.licences, err = licences(t)
	return b, err
}

func (r *release) pack(b *bundle) error {
	for _, a := range b.artifacts() {
		data, err := a.pack(b)
		if err != nil {
			return fmt.Errorf("pack %s: %w", a.name, err)
		}
		if err := r.write(a.name, data); err != nil {
			return err
		}
		fmt.Fprintf(&r.sums, "%x  %s\n", sha256.Sum256(data), a.name)
	}
	return nil
}

func (r *release) write(name string, data []byte) error {
	name = filepath.Join(r.out, name)
	fmt.Fprintln(r.progress, "writing", name)
	return os.WriteFile(name, data, 0o644)
}

// stem returns the name of the bundle's artifacts without an extension.
func (b *bundle) stem() string { return fmt.Sprintf("millrace_%s_%s_%s", b.number(), b.os, b.arch) }

func (b *bundle) artifacts() []artifact {
	stem := b.stem()
	switch b.os {
	case "linux":
		return []artifact{{stem + ".tar.gz", packTarball}, {stem + ".deb", packDeb}, {stem + ".rpm", packRPM}, {stem + ".image.tar", packImage}}
	case "windows":
		return []artifact{{stem + ".zip", packZip}}
	}
	return []artifact{{stem + ".tar.gz", packTarball}}
}
