package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var noticeName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)(-[\w-]+)?(\.txt|\.md)?$`)

// licences returns Millrace's licence, and a file with those of all other code in t's binary.
func licences(t target) ([]file, error) {
	own, err := os.ReadFile(filepath.Join(repository, "LICENSE"))
	if err != nil {
		return nil, err
	}
	found, err := findNotices(t)
	if err != nil {
		return nil, err
	}
	others := bytes.NewBufferString("The millrace binary contains the following software.\n" +
		"Each module is unmodified, and `go mod download MODULE@VERSION` fetches its source code.\n") // as the MPL requires us to say
	for _, title := range slices.Sorted(maps.Keys(found)) {
		text, err := os.ReadFile(found[title])
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(others, "\n\n%s\n%s\n\n%s\n", title, strings.Repeat("=", len(title)), bytes.TrimRight(text, "\n"))
	}
	return []file{regular("LICENSE", own), regular("THIRD-PARTY-LICENSES", others.Bytes())}, nil
}

// notices maps titles to the paths of licences and notices.
type notices map[string]string

func findNotices(t target) (notices, error) {
	// Distributions move Go's own LICENSE, but the standard library vendors the same text.
	vendored, err := t.runGo("list", "-f", "{{.Dir}}", "vendor/golang.org/x/sys/cpu")
	if err != nil {
		return nil, err
	}
	found := notices{}
	if err := found.add("Go", filepath.Dir(vendored), vendored); err != nil {
		return nil, err
	}
	const format = "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}\t{{.Dir}}\t{{$.Dir}}{{end}}{{end}}"
	packages, err := t.runGo("list", "-deps", "-f", format, mainPackage)
	if err != nil {
		return nil, err
	}
	for line := range strings.SplitSeq(packages, "\n") {
		fields := strings.Split(line, "\t")
		if err := found.add(fields[0], fields[1], fields[2]); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// add searches from a package's directory up to its module's root, since a module can
// contain code under other licences.
func (n notices) add(moduleName, root, packageDir string) error {
	licensed := false
	for dir := packageDir; len(dir) >= len(root); dir = filepath.Dir(dir) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if !e.IsDir() && noticeName.MatchString(e.Name()) {
				name := filepath.Join(dir, e.Name())
				n[moduleName+": "+filepath.ToSlash(name[len(root)+1:])] = name
				licensed = true
			}
		}
	}
	if !licensed {
		return fmt.Errorf("%s has no licence file in %s: replace this dependency", moduleName, root)
	}
	return nil
}
