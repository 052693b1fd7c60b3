package main

import (
	"context"
	"strings"
	"time"

	"github.com/millrace/millrace"
)

type offer struct{ Bidder, Price int64 }

func init() {
	scenarios = append(scenarios, scenario{"go_keyed", goKeyed})
	type passed struct{ At time.Time }
	millrace.Keyed("go_dedup", func(c struct{ Within time.Duration }) millrace.Process[offer, passed, offer] {
		return millrace.Process[offer, passed, offer]{Row: func(k *millrace.Key[passed, offer], o offer) error {
			if now := k.Time(); !now.Before(k.State.At.Add(c.Within)) {
				k.State.At = now
				k.Emit(o)
			}
			return nil
		}}
	})
	millrace.Keyed("go_timeout", func(c struct{ After time.Duration }) millrace.Process[offer, offer, offer] {
		return millrace.Process[offer, offer, offer]{
			Row: func(k *millrace.Key[offer, offer], o offer) error {
				k.State = o
				k.SetTimer(k.Time().Add(c.After))
				return nil
			},
			Timer: func(k *millrace.Key[offer, offer]) error {
				k.Emit(k.State)
				k.ClearState()
				return nil
			},
		}
	})
}

// goKeyed compares keyed operators in Go with dedup. One does the same, and must have the same output. The other moves a
// timer with every row, and has about as many results.
func goKeyed(ctx context.Context, b *fixture) error {
	input, err := b.input(ctx, bids, b.rows)
	if err != nil {
		return err
	}
	sideOf := func(name, verb string, same *outputChecker) side {
		operators := "  offers: {from: bids, map: {auction: auction, bidder: bidder, price: price}}\n  out_rows: {from: offers, " + verb + "}"
		return comparison{yaml: strings.Replace(verbYAML, "OPERATORS", operators, 1)}.millrace(ctx, b, name, input, b.rows, exactlyOnce, same)
	}
	same := &outputChecker{b: b}
	base := sideOf("dedup", "dedup: {by: [auction], within: 10s}", same)
	base.profile = false
	return b.compare(
		sideOf("dedup in Go", "go_dedup: {by: [auction], within: 10s, expire: 10s}", same),
		sideOf("timeout in Go", "go_timeout: {by: [auction], after: 2500ms}", &outputChecker{b: b}),
		base)
}
