package memory

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// DefaultSize returns a third of the memory that the process may have, and at most half of GOMEMLIMIT. It returns
// Unlimited if the memory is unknown, as it is outside Linux. State takes one and a half times its budget, and the
// log, the console's queries and the page cache need the other half.
func DefaultSize() int64 { return defaultSize(Available(), userHeapLimit()) }

func defaultSize(availableBytes, heapLimitBytes int64) int64 {
	if availableBytes >= Unlimited {
		return Unlimited
	}
	return max(min(availableBytes/3, heapLimitBytes/2), minSize)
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
		controllers, group, _ := strings.Cut(line, ":")
		for _, dir := range groupDirs(root, controllers, group) {
			switch {
			case controllers == "": // version 2, which throttles a group above memory.high
				lower(read(dir+"/memory.max"), 1)
				lower(read(dir+"/memory.high"), 1)
			case slices.Contains(strings.Split(controllers, ","), "memory"): // version 1
				lower(read(dir+"/memory.limit_in_bytes"), 1)
				_, inherited, _ := strings.Cut(read(dir+"/memory.stat"), "hierarchical_memory_limit ")
				inherited, _, _ = strings.Cut(inherited, "\n")
				lower(inherited, 1) // covers the groups that a container cannot see
			}
		}
	}
	return least
}

// groupDirs returns the directories of a control group and of its visible ancestors. A container without a cgroup
// namespace knows its group's whole path, but mounts only a subtree. So the longest suffix that exists is the group.
func groupDirs(root fs.FS, controllers, group string) []string {
	mount := path.Join("sys/fs/cgroup", controllers)
	group = path.Clean("/" + group)[1:]
	for group != "" {
		if _, err := fs.Stat(root, path.Join(mount, group)); err == nil {
			break
		}
		_, group, _ = strings.Cut(group, "/")
	}
	dirs := []string{mount}
	for dir := path.Join(mount, group); dir != mount; dir = path.Dir(dir) {
		dirs = append(dirs, dir)
	}
	return dirs
}
