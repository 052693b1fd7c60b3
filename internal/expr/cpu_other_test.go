//go:build !unix

package expr

import "time"

var processStart = time.Now()

// cpuTime returns wall-clock time where CPU time is unavailable.
func cpuTime() time.Duration { return time.Since(processStart) }
