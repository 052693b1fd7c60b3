package main

import (
	"bytes"
	"path"
	"strings"

	"github.com/google/rpmpack"
)

const rpmLicenceDir = "usr/share/licenses/millrace"

var rpmArch = map[string]string{"amd64": "x86_64", "arm64": "aarch64"}

func packRPM(b *bundle) ([]byte, error) {
	r, err := rpmpack.NewRPM(rpmpack.RPMMetaData{
		Name: "millrace", Version: b.packageVersion(), Release: "1", Epoch: rpmpack.NoEpoch, Arch: rpmArch[b.arch],
		Summary: summary, Description: description, URL: homepage, Licence: licence,
		BuildTime: b.date, BuildHost: "localhost", Compressor: "gzip:5",
		Requires:   rpmpack.Relations{{Name: "/bin/sh"}, {Name: "/usr/sbin/useradd"}, {Name: "coreutils"}},
		Recommends: rpmpack.Relations{{Name: "ca-certificates"}},
	})
	if err != nil {
		return nil, err
	}
	files := append(packageFiles(b), regular("usr/share/zsh/site-functions/_millrace", b.zsh))
	for _, f := range tree(append(files, under(rpmLicenceDir, b.licences...)...)) {
		mode := uint(f.mode.Perm())
		if f.mode.IsDir() {
			if !strings.Contains(f.name+"/", "/millrace/") {
				continue // it belongs to another package
			}
			mode |= 0o40000 // S_IFDIR
		}
		r.AddFile(rpmpack.RPMFile{
			Name: "/" + f.name, Body: f.data, Mode: mode, Type: rpmType(f.name),
			Owner: "root", Group: "root", MTime: uint32(b.date.Unix()),
		})
	}
	r.AddPostin(string(postinstall))
	r.AddPreun(string(preremove))
	r.AddPostun(string(postremove))
	var out bytes.Buffer
	err = r.Write(&out)
	return out.Bytes(), err
}

func rpmType(name string) rpmpack.FileType {
	switch dir := path.Dir(name); {
	case name == flagsFile:
		return rpmpack.ConfigFile | rpmpack.NoReplaceFile
	case dir == rpmLicenceDir:
		return rpmpack.LicenceFile
	case strings.HasPrefix(name, docDir+"/"), strings.HasPrefix(dir, "usr/share/man/"):
		return rpmpack.DocFile
	}
	return rpmpack.GenericFile
}
