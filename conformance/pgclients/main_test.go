package pgclients

import (
	"os"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestOneNode(t *testing.T) {
	at, flags := sqlFlags(t)
	brokers := "127.0.0.1:" + rig.FreePort(t)
	startWorker(t, "shop", append(flags, "--listen", brokers, "--registry-listen", "none")...)
	rig.Until(t, func() error { // the pipeline creates its topics
		_, _, err := rig.Millrace(t, "topic", "describe", "totals", "--brokers", brokers)
		return err
	})
	fillShop(t, "--brokers", brokers)
	awaitShop(t, at.url("shop"))
	compareClients(t, at)
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
