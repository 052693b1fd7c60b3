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
		fields := statFields(path)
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

// TimeWithChildren returns the processor time of a process and its children. A child that has ended counts in clock ticks.
func TimeWithChildren(pid int) time.Duration {
	sum := Time(append(Children(pid), pid)...)
	if fields := statFields(fmt.Sprintf("/proc/%d/stat", pid)); len(fields) >= 15 {
		for _, field := range fields[13:15] { // cutime and cstime
			ticks, _ := strconv.Atoi(field)
			sum += time.Duration(ticks) * 10 * time.Millisecond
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

// statFields returns the fields of a file stat that follow the program's name, or none if the process has ended.
func statFields(path string) []string {
	text, _ := os.ReadFile(path)
	return strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
}
