package nodecmd

import (
	"cmp"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/memory"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/text/bytesize"
)

// A query needs minQueryMemory for its buffers.
const (
	minQueryMemory     = 128 << 20
	defaultQueryMemory = 512 << 20
)

// queryFlags configures the console's queries.
type queryFlags struct {
	slots   int
	timeout time.Duration
	memory  string
	// dir is the data directory. The system's temporary directory is often memory.
	dir string
}

func (f *queryFlags) flags(flags *pflag.FlagSet) {
	flags.IntVar(&f.slots, "query-slots", 2, "queries that the console runs at once, each in a process of its own; 0 turns queries and dashboards off")
	term.DurationVar(flags, &f.timeout, "query-timeout", 20*time.Second, "time limit of a query in the console, including its wait for a slot")
	flags.StringVar(&f.memory, "query-memory", "", "memory limit of each query in the console (default: a quarter of the memory divided among the slots, from 128MiB to 512MiB)")
}

func (f *queryFlags) options(b Build, logger *slog.Logger) (q console.Queries, err error) {
	switch {
	case f.slots == 0:
		return q, nil
	case f.slots < 0:
		return q, term.Usagef("--query-slots must not be negative; 0 turns queries off")
	case f.timeout <= 0:
		return q, term.Usagef("--query-timeout must be positive, such as 20s")
	}
	bytes := queryMemory(memory.Available(), f.slots)
	if f.memory != "" {
		if bytes, err = bytesize.Parse(f.memory); err != nil {
			return q, term.Usagef("--query-memory: %w", err)
		} else if bytes < minQueryMemory {
			return q, term.Usagef("--query-memory must be at least %dMiB", minQueryMemory>>20)
		}
	}
	if b.Embedded {
		return q, nil
	}
	return console.Queries{Slots: f.slots, Timeout: f.timeout, MemoryBytes: bytes, Dir: f.dir, Logger: logger}, nil
}

// queryMemory returns the default of --query-memory. Queries count towards a container's limit, at which
// Kubernetes kills all of its processes, and state can take half of it.
func queryMemory(availableBytes int64, slots int) int64 {
	return min(max(availableBytes/4/int64(slots), minQueryMemory), defaultQueryMemory)
}

// parseOrigins returns the values of --admin-allow-origin as browsers spell them.
func parseOrigins(values []string) (origins []string, err error) {
	for _, value := range values {
		origin := strings.TrimSuffix(strings.ToLower(value), "/")
		u, err := url.Parse(origin)
		u = cmp.Or(u, &url.URL{})
		defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
		if err != nil || defaultPort == "" || u.Hostname() == "" || origin != u.Scheme+"://"+u.Host || strings.ContainsAny(origin, "*,") {
			return nil, term.Usagef("--admin-allow-origin %q is not one page's origin, such as https://example.com:8443, without a path or *; repeat the flag for several", value)
		}
		origins = append(origins, strings.TrimSuffix(origin, defaultPort))
	}
	return origins, nil
}
