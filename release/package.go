package main

import (
	"bytes"
	_ "embed"
)

const (
	// maintainer has an undeliverable address: dpkg's tools require one, and the project has none.
	maintainer  = "Millrace maintainers <maintainers@millrace.invalid>"
	description = `Millrace runs YAML and SQL pipelines exactly once, on its own log or on Kafka.
This package contains the millrace command with its manual, and systemd
services that run a node of the log or a pipeline.`

	flagsFile = "etc/millrace/millrace.env"
	docDir    = "usr/share/doc/millrace"
)

// The scripts accept the arguments of both dpkg and rpm.
var (
	//go:embed scripts/postinstall.sh
	postinstall []byte
	//go:embed scripts/preremove.sh
	preremove []byte
	//go:embed scripts/postremove.sh
	postremove []byte
)

// packageFiles returns the files that the .deb and the .rpm have in common. The data directory
// is not among them, so no package manager removes it.
func packageFiles(b *bundle) []file {
	unit := func(name string, text []byte) file {
		return regular("usr/lib/systemd/system/"+name, bytes.ReplaceAll(text, []byte("/usr/local/bin/"), []byte("/usr/bin/")))
	}
	files := append(under(docDir, b.docs...),
		executable("usr/bin/millrace", b.binary),
		regular(flagsFile, b.flags),
		unit("millrace.service", b.unit), unit(pipelineUnit, b.pipelineUnit), unit(folderUnit, b.folderUnit),
		regular("usr/share/millrace/"+b.example.name, b.example.data), // minimal systems drop docDir
		regular("usr/share/bash-completion/completions/millrace", b.bash),
		regular("usr/share/fish/vendor_completions.d/millrace.fish", b.fish),
	)
	for _, page := range b.manual {
		files = append(files, regular("usr/share/man/man1/"+page.name+".gz", gzipped(page.data)))
	}
	return files
}
