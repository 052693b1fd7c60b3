package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The units for one pipeline, and for a folder of them.
const pipelineUnit, folderUnit = "millrace-pipeline@.service", "millrace-pipelines.service"

// assets are the files that are the same for every target.
type assets struct {
	docs                                  []file // at their paths in the repository, so that links work
	manual                                []file // man pages
	example                               file
	unit, pipelineUnit, folderUnit, flags []byte // for systemd
	bash, zsh, fish, powershell           []byte // completions
}

// gatherAssets reads the repository, and asks program for its completions and help.
func gatherAssets(program string, s stamp) (assets, error) {
	millrace := func(args ...string) (string, error) { return output("", nil, program, args...) }
	manual, err := manPages(millrace, s, topic{summary: summary})
	errs := []error{err}
	read := func(name string) []byte {
		data, err := os.ReadFile(filepath.Join(repository, name))
		errs = append(errs, err)
		return data
	}
	completion := func(shell string) []byte {
		script, err := millrace("completion", shell)
		errs = append(errs, err)
		return []byte(script + "\n")
	}
	a := assets{
		manual: manual, unit: read("docs/systemd/millrace.service"), flags: read("docs/systemd/millrace.env"),
		pipelineUnit: read("docs/systemd/" + pipelineUnit), folderUnit: read("docs/systemd/" + folderUnit),
		example: regular("pipeline.example.yaml", read("pipeline.example.yaml")),
		bash:    completion("bash"), zsh: completion("zsh"), fish: completion("fish"), powershell: completion("powershell"),
	}
	for _, name := range documents() {
		text := read(name)
		if strings.HasPrefix(name, "deploy/") { // they name the image of this release
			text = bytes.ReplaceAll(text, []byte(untagged[1:]), []byte(s.number()))
		}
		a.docs = append(a.docs, regular(name, text))
	}
	return a, errors.Join(errs...)
}

// documents returns the paths of the manual, the examples, the deployment files and the other files that they link to.
// It leaves out what git does not track, such as the output of an example.
func documents() []string {
	names := []string{"README.md", "CHANGELOG.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md", "LICENSE", "pipeline.example.yaml", "docs/README.md", "docs/glossary.md"}
	tracked := strings.Fields(git("ls-files", "docs", "examples", "deploy"))
	// No pattern matches deploy/compose/secrets, which must stay out even without git.
	for _, pattern := range []string{
		"docs/*/*", "examples/*/*", "examples/*/*pb/*", "examples/*/pipelines/*", "examples/*/pipelines/lib/*", "deploy/helm/millrace/*.*", "deploy/helm/millrace/templates/*",
		"deploy/compose/*.*", "deploy/compose/pipelines/*", "deploy/compose/profiles/*",
	} {
		found, _ := fs.Glob(os.DirFS(repository), pattern) // the patterns are valid
		names = append(names, slices.DeleteFunc(found, func(name string) bool { return len(tracked) > 0 && !slices.Contains(tracked, name) })...)
	}
	return names
}
