package main

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"strings"
	"time"
)

const debControl = `Package: millrace
Version: %s
Architecture: %s
Maintainer: ` + maintainer + `
Installed-Size: %d
Depends: passwd
Recommends: ca-certificates
Section: net
Priority: optional
Homepage: ` + homepage + `
Description: ` + summary + `
 %s
`

const debChangelog = `millrace (%s) stable; urgency=medium

  * See CHANGELOG.md.

 -- ` + maintainer + `  %s
`

const debCopyright = `Millrace is licensed under the Apache License, Version 2.0: see
/usr/share/common-licenses/Apache-2.0. THIRD-PARTY-LICENSES in this directory
has the copyright notices and licences of the libraries in the binary.
`

// packDeb returns a Debian package as deb(5) specifies it.
func packDeb(b *bundle) ([]byte, error) {
	files := append(packageFiles(b),
		regular("usr/share/zsh/vendor-completions/_millrace", b.zsh),
		regular("usr/share/lintian/overrides/millrace", []byte("millrace: statically-linked-binary\n")),
		regular(docDir+"/copyright", []byte(debCopyright)),
		regular(docDir+"/changelog.gz", gzipped(fmt.Appendf(nil, debChangelog, b.packageVersion(), b.date.Format(time.RFC1123Z)))),
	)
	files = append(files, under(docDir, b.licences...)...)
	control, err := tarOf("./", controlFiles(b, files), b.date)
	if err != nil {
		return nil, err
	}
	data, err := tarOf("./", files, b.date)
	if err != nil {
		return nil, err
	}
	return arOf(b.date,
		regular("debian-binary", []byte("2.0\n")),
		regular("control.tar.gz", gzipped(control)),
		regular("data.tar.gz", gzipped(data)),
	), nil
}

func controlFiles(b *bundle, files []file) []file {
	var sums []byte
	sizeKiB := 0
	for _, f := range tree(files) {
		sizeKiB += max(1, (len(f.data)+1023)/1024)
		if f.mode.IsRegular() && f.name != flagsFile {
			sums = fmt.Appendf(sums, "%x  %s\n", md5.Sum(f.data), f.name)
		}
	}
	return []file{
		regular("control", fmt.Appendf(nil, debControl, b.packageVersion(), b.arch, sizeKiB, strings.ReplaceAll(description, "\n", "\n "))),
		regular("conffiles", []byte("/"+flagsFile+"\n")),
		regular("md5sums", sums),
		executable("postinst", postinstall),
		executable("prerm", preremove),
		executable("postrm", postremove),
	}
}

// arOf returns an ar archive. A member has a header of name, time, user, group, mode and size,
// and is padded to an even length.
func arOf(date time.Time, members ...file) []byte {
	b := bytes.NewBufferString("!<arch>\n")
	for _, m := range members {
		fmt.Fprintf(b, "%-16s%-12d%-6d%-6d%-8o%-10d`\n", m.name, date.Unix(), m.owner, m.owner, m.mode, len(m.data))
		b.Write(m.data)
		if len(m.data)%2 == 1 {
			b.WriteByte('\n')
		}
	}
	return b.Bytes()
}
