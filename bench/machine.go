package main

import (
	"cmp"
	"os"
	"runtime"
	"strconv"
	"strings"
)

// procField returns the value of a line "name: value" in a file of /proc, or "".
func procField(path, name string) string {
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name); ok {
			return strings.Trim(value, " \t:\n")
		}
	}
	return ""
}

// cpuModel returns the CPU's model name.
func cpuModel() string { return cmp.Or(procField("/proc/cpuinfo", "model name"), runtime.GOARCH) }

// loadAverage returns the 1, 5 and 15 minute load averages.
func loadAverage() string {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	return strings.Join(strings.Fields(string(text))[:3], " ")
}

// stealClock holds the machine's total and stolen CPU time, in ticks.
type stealClock struct{ total, stolen float64 }

// readSteal reads /proc/stat. It returns zero if that is unavailable.
func readSteal() (c stealClock) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return c
	}
	first, _, _ := strings.Cut(string(text), "\n")
	for i, f := range strings.Fields(first) {
		n, err := strconv.ParseFloat(f, 64)
		if err != nil || i > 8 { // guest time, after the eighth, is part of user time
			continue
		}
		c.total += n
		if i == 8 {
			c.stolen = n
		}
	}
	return c
}

// share returns the stolen part since an earlier reading.
func (c stealClock) share(since stealClock) float64 {
	if c.total <= since.total {
		return 0
	}
	return (c.stolen - since.stolen) / (c.total - since.total)
}
