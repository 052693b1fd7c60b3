package statuslog

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"regexp"
	"runtime/debug"
	"sync"
)

// headBytes is the part of an executable in which the linker puts the build ID.
const headBytes = 64 << 10

// Build identifies this executable: its VCS commit, if Go has recorded one, followed by a hash of its content. The
// commit alone would miss uncommitted changes, and most images are built without a commit. The result is "" if the
// executable cannot be read.
var Build = sync.OnceValue(func() string {
	f, err := openExecutable()
	if err != nil {
		return ""
	}
	defer f.Close()
	hash, err := hashProgram(f)
	if err != nil {
		return ""
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value[:min(len(s.Value), 7)] + "-" + hash
			}
		}
	}
	return hash
})

func openExecutable() (*os.File, error) {
	if f, err := os.Open("/proc/self/exe"); err == nil { // works even after a deploy has replaced the file
		return f, nil
	}
	path, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return os.Open(path)
}

// hashProgram hashes the last part of Go's build ID, which stands for the content. It reads the whole program only if
// the program was linked without a build ID.
func hashProgram(program io.Reader) (string, error) {
	head, err := io.ReadAll(io.LimitReader(program, headBytes))
	if err != nil {
		return "", err
	}
	content := io.MultiReader(bytes.NewReader(head), program)
	if id := regexp.MustCompile(`Go(?:\x00\x00| build ID: ")(?:[\w-]{20}/){3}([\w-]{20})`).FindSubmatch(head); id != nil {
		content = bytes.NewReader(id[1])
	}
	h := sha256.New()
	_, err = io.Copy(h, content)
	return hex.EncodeToString(h.Sum(nil)[:4]), err
}
