package memory

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestAvailable(t *testing.T) {
	const machine = "MemTotal:        8000 kB\nMemFree: 1 kB\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"another system": {nil, Unlimited},
		"no limit":       {map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"}, 8000 << 10},
		"a container":    {map[string]string{"proc/meminfo": machine, "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "4096\n"}, 4096},
		"a slice": {map[string]string{
			"proc/self/cgroup": "0::/a.slice/b.service\n", "sys/fs/cgroup/a.slice/memory.max": "100\n", "sys/fs/cgroup/a.slice/b.service/memory.max": "200\n",
		}, 100},
		"version 1": {map[string]string{"proc/self/cgroup": "5:cpu:/x\n4:memory:/docker/1\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "300\n"}, 300},
		"throttled": {map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "200\n", "sys/fs/cgroup/a/memory.high": "150\n"}, 150},
		"version 1 without a limit": {map[string]string{
			"proc/meminfo": machine, "proc/self/cgroup": "4:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, 8000 << 10},
		"version 1 below a hidden group": {map[string]string{
			"proc/self/cgroup": "4:memory:/task/1\n", "sys/fs/cgroup/memory/memory.stat": "cache 1\nhierarchical_memory_limit 400\nhierarchical_memsw_limit 800\n",
		}, 400},
		"version 1 with two controllers": {map[string]string{"proc/self/cgroup": "4:cpu,memory:/a\n", "sys/fs/cgroup/cpu,memory/a/memory.limit_in_bytes": "500\n"}, 500},
		"a group inside a mounted subtree": {map[string]string{
			"proc/self/cgroup": "0::/docker/1/a/b\n", "sys/fs/cgroup/memory.max": "900\n", "sys/fs/cgroup/a/b/memory.max": "600\n", "sys/fs/cgroup/b/memory.max": "1\n",
		}, 600},
	} {
		root := fstest.MapFS{}
		for path, text := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := available(root); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}

func TestDefaultSize(t *testing.T) {
	for _, c := range []struct{ available, heapLimit, want int64 }{
		{3 << 30, math.MaxInt64, 1 << 30},
		{3 << 30, 512 << 20, 256 << 20},
		{3 << 30, 8 << 30, 1 << 30},
		{3 << 30, 0, minSize},
		{Unlimited, math.MaxInt64, Unlimited},
	} {
		if got := defaultSize(c.available, c.heapLimit); got != c.want {
			t.Errorf("%+v: the size is %d", c, got)
		}
	}
}
