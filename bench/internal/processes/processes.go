// Package processes measures running processes on Linux. Elsewhere it finds none.
package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Children returns the processes that one has started, and that have not been waited for.
func Children(parent int) (pids []int) {
	all, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range all {
		text, _ := os.ReadFile(path)
		fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
		if len(fields) > 1 && fields[1] == strconv.Itoa(parent) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			pids = append(pids, pid)
		}
	}
	return pids
}

// Time returns the processor time of the threads that some processes have now. It is finer than the clock ticks of stat.
func Time(pids ...int) (sum time.Duration) {
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
		for _, path := range threads {
			var running time.Duration
			text, _ := os.ReadFile(path)
			_, _ = fmt.Sscan(string(text), &running) // 0 if the thread has ended
			sum += running
		}
	}
	return sum
}

// PrivateBytes returns a process's resident memory, apart from its program's code.
func PrivateBytes(pid int) int64 {
	var size, resident, shared int64 // in pages
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	_, _ = fmt.Sscan(string(text), &size, &resident, &shared) // 0 if it has ended
	return (resident - shared) * int64(os.Getpagesize())
}
