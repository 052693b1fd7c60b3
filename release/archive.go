package main

import (
	"archive/zip"
	"bytes"
	"slices"
)

// archiveFiles returns the contents of a .tar.gz or .zip: one directory, named like the archive.
func archiveFiles(b *bundle) []file {
	files := slices.Concat(b.docs, b.licences, []file{
		executable(b.executable(), b.binary),
		regular("completions/millrace.bash", b.bash),
		regular("completions/_millrace", b.zsh),
		regular("completions/millrace.fish", b.fish),
		regular("completions/millrace.ps1", b.powershell),
	})
	if b.os != "windows" {
		files = append(files, under("man/man1", b.manual...)...)
	}
	if b.os == "linux" {
		files = append(files, regular("systemd/millrace.service", b.unit), regular("systemd/millrace.env", b.flags),
			regular("systemd/"+pipelineUnit, b.pipelineUnit), regular("systemd/"+folderUnit, b.folderUnit))
	}
	return under(b.stem(), files...)
}

func packTarball(b *bundle) ([]byte, error) {
	data, err := tarOf("", archiveFiles(b), b.date)
	return gzipped(data), err
}

func packZip(b *bundle) ([]byte, error) {
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	for _, f := range tree(archiveFiles(b)) {
		if f.mode.IsDir() {
			continue
		}
		h := &zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: b.date}
		h.SetMode(f.mode)
		entry, err := w.CreateHeader(h)
		if err != nil {
			return nil, err
		}
		if _, err := entry.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}
