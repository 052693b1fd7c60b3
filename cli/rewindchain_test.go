package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

const (
	pricing = `pipeline: price
sources: {orders: {topic: {name: orders, end: latest}, schema: {cents: int64}}}
operators: {priced: {from: orders, map: {cents: %s}}}
sinks:
  priced: {from: priced, topic: priced}
  failed: {from: errors, topic: price-errors}
`
	reporting = `pipeline: report
sources: {priced: {topic: {name: priced, end: latest}, schema: {cents: int64}}}
operators: {total: {from: priced, aggregate: {compute: {cents: sum(cents)}}}}
sinks: {total: {from: total, topic: total}}
`
)

// pricedChain is the pipelines price and report, which end with their input.
type pricedChain struct {
	t                   *testing.T
	addr, price, report string
}

// newPricedChain runs the chain over an order of 1 cent. It then deploys an expression for the price, runs an order of
// 2 cents, and deploys the fix. It returns a time before the bad deploy.
func newPricedChain(t *testing.T, bad string) (c *pricedChain, before string) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	c = &pricedChain{t, addr, file(t, "price.yaml", fmt.Sprintf(pricing, "cents")), file(t, "report.yaml", reporting)}
	c.order(1)
	before = nextMillisecond()
	c.deploy(bad)
	c.order(2)
	c.deploy("cents")
	c.order(4)
	return c, before
}

func (c *pricedChain) deploy(price string) {
	if err := os.WriteFile(c.price, fmt.Appendf(nil, pricing, price), 0o644); err != nil {
		c.t.Fatal(err)
	}
}

func (c *pricedChain) command(args ...string) outcome {
	return millrace(c.t, "", append(args, "-b", c.addr)...)
}

func (c *pricedChain) order(cents int) {
	millrace(c.t, fmt.Sprintf(`{"cents":%d}`, cents), "produce", "orders", "-b", c.addr).want(c.t, exitOK)
	c.run(c.price, c.report)
}

func (c *pricedChain) run(files ...string) {
	c.t.Helper()
	for _, path := range files {
		c.command("run", path, "--data", c.t.TempDir(), "--admin-listen", "none").want(c.t, exitOK)
	}
}

func (c *pricedChain) expectTotal(cents int) {
	c.t.Helper()
	c.run(c.price, c.report)
	totals := strings.Fields(c.command("consume", "total").stdout)
	if got, want := totals[len(totals)-1], fmt.Sprintf(`{"cents":%d}`, cents); got != want {
		c.t.Errorf("the total is %s, want %s", got, want)
	}
}

// A rewind after a bad deploy exited with 0 and named no reader, and the next pipeline counted its results twice.
func TestRewindIsRefusedForItsReaders(t *testing.T) {
	c, before := newPricedChain(t, "cents * 100")
	rewind := func(flags ...string) outcome {
		return c.command(append([]string{"pipeline", "rewind", "price", "--to", before, "--yes"}, flags...)...)
	}
	rewind().want(t, exitFailed, "pipeline report would count them twice", "add --downstream", "add --only")
	rewind("--only", "--downstream").want(t, exitUsage, "exclude each other")
	rewind("--downstream", "--dry-run").want(t, exitOK, "A rewind of price to 20", "A rewind of report to 20", "its last rewind point")
	c.expectTotal(205)

	rewind("--only").want(t, exitOK, "Warning: pipeline report will count results twice")
	c.expectTotal(211)
	rewind("--downstream").want(t, exitOK, "pipeline price is rewound", "pipeline report is rewound")
	c.expectTotal(7)
	if got := c.command("query", "price:priced", "-o", "json"); strings.Count(got.stdout, `"cents":`) != 3 || strings.Contains(got.stdout+got.stderr, "can be wrong") {
		t.Errorf("a query of the writer's sink gives\n%s%s", got.stdout, got.stderr)
	}

	// No row is written again, and nothing reads the last pipeline.
	c.command("pipeline", "rewind", "price", "--to", time.Now().Format(time.RFC3339Nano), "--yes").want(t, exitOK)
	c.command("pipeline", "rewind", "report", "--to", "earliest", "--yes").want(t, exitOK)
	c.expectTotal(7)
}

// A refusal offered only --accept-gap, and named neither the readers nor --downstream, which may need no gap.
func TestReadersAreNamedBeforeAGap(t *testing.T) {
	c, before := newPricedChain(t, "cents * 100")
	c.command("topic", "trim", "orders", "--before", "end").want(t, exitOK)
	c.order(8)
	rewind := []string{"pipeline", "rewind", "price", "--to", before, "--yes"}
	c.command(rewind...).want(t, exitFailed, "pipeline report would count them twice", "add --downstream")
	c.command(append(rewind, "--only")...).want(t, exitFailed, "add --accept-gap")
}

func TestRewindDownstreamNeedsTheReadersFiles(t *testing.T) {
	c, before := newPricedChain(t, "cents * 100")
	if err := os.Remove(c.report); err != nil {
		t.Fatal(err)
	}
	rewind := []string{"pipeline", "rewind", "price", "--to", before, "--yes", "--downstream"}
	c.command(rewind...).want(t, exitFailed, "pipeline report is downstream of price", "give the file with --reader", "`millrace pipeline delete report`")
	c.report = file(t, "moved.yaml", reporting)
	c.command(append(rewind, "--reader", c.report)...).want(t, exitOK)
	c.expectTotal(7)

	if err := os.Remove(c.report); err != nil {
		t.Fatal(err)
	}
	c.command("pipeline", "delete", "report", "--yes").want(t, exitOK)
	c.command(rewind...).want(t, exitOK)
}

// The order of 2 cents fails, and its result follows a later rewind point than its record.
func TestReplayErrorsNamesTheReaders(t *testing.T) {
	c, before := newPricedChain(t, "cents + 0 % (cents - 2)")
	c.command("pipeline", "replay-errors", "price", "--dry-run").want(t, exitOK, "read by pipeline report", "millrace pipeline rewind price --to TIME --downstream")
	afterFailure := nextMillisecond()
	c.command("pipeline", "replay-errors", "price", "--yes").want(t, exitOK)
	c.expectTotal(7)
	for _, to := range []string{afterFailure, before} {
		c.command("pipeline", "rewind", "price", "--to", to, "--downstream", "--yes").want(t, exitOK)
		c.expectTotal(7)
	}
}
