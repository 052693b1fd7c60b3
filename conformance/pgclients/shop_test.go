package pgclients

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// shopTopics are those of shop.yaml.
var shopTopics = map[string]string{"things-in": "delete", "sales-in": "delete", "sales": "delete", "things": "compact", "totals": "compact"}

// sqlFlags returns a free address, and the flags that serve SQL there.
func sqlFlags(t *testing.T) (server, []string) {
	address := "127.0.0.1:" + rig.FreePort(t)
	return server(address), []string{"--sql-listen", address, "--admin-listen", "127.0.0.1:" + rig.FreePort(t), "--query-timeout", testwait.Limit.String()}
}

// startWorker runs a pipeline of testdata on a log, without a console unless the flags give it one.
func startWorker(t *testing.T, pipeline string, flags ...string) *rig.Process {
	args := slices.Concat([]string{"run", "testdata/" + pipeline + ".yaml", "--data", t.TempDir(), "--admin-listen", "none"}, flags)
	return rig.Start(t, "the worker of "+pipeline, func() *exec.Cmd { return exec.Command(rig.Program(t), args...) })
}

// startShop runs the shop with a log of its own, and fills it. connection has the flags that reach that log.
func startShop(t *testing.T, flags []string, connection ...string) {
	startWorker(t, "shop", append(flags, "--registry-listen", "none")...)
	rig.Until(t, func() error { // the pipeline creates its topics
		_, _, err := rig.Millrace(t, append([]string{"topic", "describe", "totals"}, connection...)...)
		return err
	})
	fillShop(t, connection...)
}

// fillShop writes the input of shop.yaml. connection has the flags that reach the log.
func fillShop(t *testing.T, connection ...string) {
	var sales strings.Builder
	for i := 1; i <= 1000; i++ {
		city := []string{"Lima", "Oslo", "Pune"}[i%3]
		fmt.Fprintf(&sales, `{"id": %d, "city": %q, "amount": %.2f, "at": %d000}`+"\n", i, city, float64(i)/4, 1767225600+3600*i)
	}
	for topic, rows := range map[string]string{"things-in": readFile(t, "testdata/things.jsonl"), "sales-in": sales.String()} {
		produce := exec.CommandContext(t.Context(), rig.Program(t), append([]string{"produce", topic}, connection...)...)
		produce.Stdin = strings.NewReader(rows)
		if out, err := produce.CombinedOutput(); err != nil {
			t.Fatalf("produce %s: %v\n%s", topic, err, out)
		}
	}
}

// awaitShop waits until all results are served.
func awaitShop(t *testing.T, url string) {
	rig.Until(t, func() error {
		conn, err := pgx.Connect(t.Context(), url)
		if err != nil {
			return err
		}
		defer conn.Close(t.Context())
		var things, sales, orders int
		err = conn.QueryRow(t.Context(), "SELECT (SELECT count(*) FROM things), (SELECT count(*) FROM sales), (SELECT coalesce(sum(orders), 0) FROM totals)").Scan(&things, &sales, &orders)
		if err == nil && (things != 5 || sales != 1000 || orders != 1000) {
			err = fmt.Errorf("the shop has %d things, %d sales and %d orders", things, sales, orders)
		}
		return err
	})
}
