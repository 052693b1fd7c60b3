package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

func (r release) keepExpiring(t *testing.T) {
	dir, addr := t.TempDir(), ownAddress(t)
	b, kill := r.start(t, dir, "run", r.pipeline(t, "expiring.yaml", "", ""), "--data", ".", "--listen", addr, "--registry-listen", "none")
	b.until(t, "running expiring")
	sell(t, addr, "1.50", "0.00000001", 1)
	untilAnswer(t, addr, "SELECT count(*) AS n FROM 'expiring:days'", "n;1")
	sell(t, addr, "1.50", "4000000000.5", 5)
	sell(t, addr, "-2.25", "-7", 6)
	untilAnswer(t, addr, "SELECT amount FROM 'expiring:days' ORDER BY day", "amount;4000000000.50000000;-7.00000000")
	untilAnswer(t, addr, "SELECT count(*) AS n FROM 'expiring:windows'", "n;3")
	kill()
	pack(t, dir, filepath.Join(r.dir, "expiring.tar.gz"))
}

// The earlier sales are deleted, so only the state has them.
func TestDecimalsAndExpiringDaysOfAReleaseResume(t *testing.T) {
	t.Parallel()
	today, addr := serveArchive(t, "v0.4.0", "expiring")
	millrace(t, "", "topic", "trim", "sales", "orders", "--before", "end", "--brokers", addr).want(t, 0)
	startOn(t, addr, today.pipeline(t, "expiring.yaml", "", ""))
	sell(t, addr, "1.50", "0.25", 6)
	sell(t, addr, "-2.25", "1", 6)
	for query, want := range map[string]string{
		"SELECT amount FROM 'expiring:days' WHERE day > '2026-01-02' ORDER BY day": "amount;4000000000.50000000;-5.75000000",
		"SELECT amount FROM 'expiring:corrected_days' ORDER BY day":                "amount;0.00000001;4000000000.50000000;-5.75000000",
		"SELECT price, amount, most FROM 'expiring:prices' ORDER BY price":         "price,amount,most;-2.25,-6.00000000,1.00000000;1.50,4000000000.75000001,4000000000.50000000",
		"SELECT price, amount FROM 'expiring:windows' ORDER BY window_start, 1":    "price,amount;1.50,0.00000001;1.50,4000000000.50000000;-2.25,-6.00000000;1.50,0.25000000",
		"SELECT price, amount FROM 'expiring:latest' ORDER BY price":               "price,amount;-2.25,1.00000000;1.50,0.25000000",
	} {
		untilAnswer(t, addr, query, want)
	}
}

// sell writes a row of a day in January to both topics.
func sell(t *testing.T, addr, price, amount string, day int) {
	t.Helper()
	for _, topic := range []string{"sales", "orders"} {
		produceTo(t, addr, topic, 0, fmt.Sprintf(`{"price": %s, "amount": %s, "at": "2026-01-%02dT12:00:00Z"}`, price, amount, day))
	}
}

// untilAnswer waits until a query gives the CSV whose lines want joins with semicolons.
func untilAnswer(t *testing.T, addr, query, want string) {
	t.Helper()
	testwait.For(t, func() error {
		o := millrace(t, "", "query", query, "-o", "csv", "--brokers", addr)
		if got := strings.ReplaceAll(strings.TrimSpace(o.stdout), "\n", ";"); got != want {
			return fmt.Errorf("%s gives %s, want %s\n%s", query, got, want, o.stderr)
		}
		return nil
	})
}
