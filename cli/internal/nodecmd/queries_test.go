package nodecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cli/internal/term"
)

func TestQueryFlags(t *testing.T) {
	for _, f := range []queryFlags{{slots: -1}, {slots: 1}, {slots: 1, timeout: time.Second, memory: "1MiB"}, {slots: 1, timeout: time.Second, memory: "much"}} {
		if _, err := f.options(Build{}, nil); !term.IsUsage(err) {
			t.Errorf("%+v: got %v", f, err)
		}
	}
	for _, embedded := range []bool{false, true} {
		f := queryFlags{slots: 2, timeout: time.Second}
		if q, err := f.options(Build{Embedded: embedded}, nil); err != nil || (q.Slots == 0) != embedded {
			t.Errorf("embedded %v: got %+v, %v", embedded, q, err)
		}
	}
	for available, want := range map[int64]int64{256: 128, 1024: 128, 2048: 256, 65536: 512} {
		if got := queryMemory(available<<20, 2) >> 20; got != want {
			t.Errorf("a query gets %d of %d MiB, want %d", got, available, want)
		}
	}
}

func TestParseOrigins(t *testing.T) {
	got, err := parseOrigins([]string{"HTTPS://App.example:443/", "http://[::1]:8080"})
	if strings.Join(got, " ") != "https://app.example http://[::1]:8080" {
		t.Errorf("got %q, %v", got, err)
	}
	for _, bad := range []string{"", "*", "null", "a.example", "https://*.example", "https://a.example/page", "https://u@a.example", "file://a", "http://a:b", "http://a,b"} {
		if _, err := parseOrigins([]string{bad}); !term.IsUsage(err) {
			t.Errorf("%q: got %v", bad, err)
		}
	}
}
