package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

func (r release) keepProvisional(t *testing.T) {
	dir, addr := t.TempDir(), ownAddress(t)
	node, _ := r.start(t, dir, "server", "--data", ".", "--listen", addr, "--default-partitions", "1", "--registry-listen", "none")
	node.until(t, "listening on")
	for _, topic := range queriedInputs {
		millrace(t, "", "topic", "create", topic, "-b", addr).want(t, 0)
	}
	p := &queriedPipeline{t: t, addr: addr}
	for _, rows := range [][]string{{"lima 01", "oslo 01"}, {"oslo 02"}} {
		p.produce(rows...)
		r.run(t, t.TempDir(), "run", r.pipeline(t, "provisional.yaml", "", ""), "-b", addr, "--data", ".", "--admin-listen", "none")
	}
	node.stop(t)
	pack(t, dir, filepath.Join(r.dir, "provisional.tar.gz"))
}

// Each run of v0.4.0 over grown input wrote the open windows again. Queries count each of them once, also after later
// runs have closed them.
func TestProvisionalRowsOfAReleaseCountOnce(t *testing.T) {
	t.Parallel()
	today, addr := serveArchive(t, "v0.4.0", "provisional")
	text, err := os.ReadFile(today.pipeline(t, "provisional.yaml", "", ""))
	if err != nil {
		t.Fatal(err)
	}
	p := &queriedPipeline{t, addr, string(text), t.TempDir()}
	run := func() outcome { return millrace(t, "", "run", file(t, "p.yaml", p.text), "-b", addr, "--data", p.data) }
	for range 2 { // before and after a run without new input
		p.wantSum(3, false, "paired", "dated")
		p.want("p:odd", "--select city,n", "city,n;lima,1")
		p.want("p:best", "--select city,n", "city,n;oslo,2")
		p.want("p:parity", "--order odd", "odd;false;true") // one of two equal rows is outdated
		p.want("p:paired", "--where city == 'oslo' --compute n: last(n)", "n;2")
		if o := run(); o.status != 0 || strings.Contains(o.stderr, "lacks") || strings.Contains(o.stderr, "outdated") {
			t.Fatalf("the sinks have all rows, but the run says:\n%s", o.stderr)
		}
	}

	p.produce("oslo 03")
	run().want(t, 0, "sink dated holds 1 row that an earlier release wrote", "upgrade steps", "sink dated lacks 1 open row")
	p.wantSum(1, false, "paired", "dated")

	p.produce("pisa 25")
	p.run()
	p.wantSum(4, false, "paired", "dated")
	p.want("p:best", "--select city,n", "city,n;oslo,3")
	p.want("p:parity", "--order odd", "odd;true;true") // the outdated row has come back
	if o := millrace(t, "", "consume", "paired", "-b", addr); strings.Count(o.stdout, `"city":"lima"`) != 1 {
		t.Errorf("the row that has not changed was not written once:\n%s", o.stdout)
	}

	published := func() string { // for that topic
		o := query(t, "p.pipeline-status", "--brokers "+addr+` --where record_key startsWith "outdated/parity/" --compute n: count() --skip-errors`)
		o.want(t, 0)
		return strings.TrimSpace(strings.TrimPrefix(o.stdout, "n\n"))
	}
	if n := published(); n != "2" {
		t.Errorf("the status topic has %q records of outdated rows, want 2", n)
	}
	p.command("topic trim parity --before end")
	// If the brokers are slow, a run leaves this to the next.
	testwait.Until(t, "a run to delete the records of outdated rows", func() bool {
		p.run()
		return published() == "0"
	})
}
