package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	untagged = "v0.0.0-dev"
	// zipEpoch is 1980-01-01 in Unix seconds, the earliest date that a zip file can hold.
	zipEpoch = 315532800
)

// validVersion matches the semantic versions that dpkg, rpm and image tags all accept.
var validVersion = regexp.MustCompile(`^v\d+\.\d+\.\d+(-[0-9A-Za-z]+(\.[0-9A-Za-z]+)*)?$`)

// A stamp identifies a release.
type stamp struct {
	version  string
	revision string    // the commit, followed by -dirty if files have changed; empty without git
	date     time.Time // SOURCE_DATE_EPOCH, or the commit's time, or zipEpoch
}

func newStamp(version string) (stamp, error) {
	s := stamp{version: version, revision: git("rev-parse", "HEAD")}
	if git("status", "--porcelain") != "" {
		s.revision += "-dirty"
	} else if version == "" {
		s.version = git("describe", "--tags", "--exact-match", "--match=v[0-9]*")
	}
	if s.version = cmp.Or(s.version, untagged); !validVersion.MatchString(s.version) {
		return s, fmt.Errorf("invalid version %q: use -version v1.2.3 or v1.2.3-rc.1", s.version)
	}
	epoch := cmp.Or(os.Getenv("SOURCE_DATE_EPOCH"), git("log", "-1", "--no-show-signature", "--format=%ct"), "0")
	seconds, err := strconv.ParseUint(epoch, 10, 32)
	if err != nil {
		return s, fmt.Errorf("invalid SOURCE_DATE_EPOCH %q: use seconds since 1970", epoch)
	}
	s.date = time.Unix(int64(max(seconds, zipEpoch)), 0).UTC()
	return s, nil
}

// number returns the version without its v.
func (s stamp) number() string { return s.version[1:] }

// packageVersion returns the version for dpkg and rpm, which sort 1.2.3~rc.1 before 1.2.3.
func (s stamp) packageVersion() string { return strings.Replace(s.number(), "-", "~", 1) }

// git returns a git command's output, or nothing if it fails: a source archive builds too.
func git(args ...string) string {
	if _, err := os.Stat(filepath.Join(repository, ".git")); err != nil {
		return "" // git would describe an enclosing repository
	}
	out, _ := output(repository, nil, "git", args...)
	return out
}
