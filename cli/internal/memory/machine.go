package memory

import (
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
)

// DefaultSize returns a third of the memory that the process may have, or Unlimited if that is unknown, as it is
// outside Linux. State takes one and a half times its budget, and the log and the page cache need the other half.
func DefaultSize() int64 {
	if bytes := Available(); bytes < Unlimited {
		return bytes / 3
	}
	return Unlimited
}

// Available returns the memory that the process and its children may have, or Unlimited if that is unknown.
func Available() int64 { return available(os.DirFS("/")) }

// available returns the machine's memory, or the lowest limit of the process's control group and those above it.
func available(root fs.FS) int64 {
	read := func(name string) string {
		text, _ := fs.ReadFile(root, name) // a missing file sets no limit
		return string(text)
	}
	least := int64(Unlimited)
	lower := func(number string, unit int64) {
		if n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64); err == nil && n > 0 {
			least = min(least, n*unit)
		}
	}
	if total := strings.Fields(read("proc/meminfo")); len(total) > 1 && total[0] == "MemTotal:" {
		lower(total[1], 1<<10)
	}
	for line := range strings.Lines(read("proc/self/cgroup")) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controller, group, _ := strings.Cut(line, ":")
		file, ok := map[string]string{"": "memory.max", "memory": "memory.limit_in_bytes"}[controller] // versions 2 and 1
		for group = path.Clean("/" + group); ok; group = path.Dir(group) {
			lower(read(path.Join("sys/fs/cgroup", controller, group, file)), 1)
			ok = group != "/"
		}
	}
	return least
}
