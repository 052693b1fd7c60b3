package main

import (
	"errors"
	"os"
	"path/filepath"
)

// assets are the files that are the same for every target.
type assets struct {
	docs                        []file
	manual                      []file
	example                     file
	unit, flags                 []byte // for systemd
	bash, zsh, fish, powershell []byte // completions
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
		bash: completion("bash"), zsh: completion("zsh"), fish: completion("fish"), powershell: completion("powershell"),
	}
	for _, name := range []string{"README.md", "CHANGELOG.md"} {
		a.docs = append(a.docs, regular(name, read(name)))
	}
	a.example = regular("pipeline.example.yaml", read("pipeline.example.yaml"))
	return a, errors.Join(errs...)
}
