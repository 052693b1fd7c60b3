package main

import (
	"context"
	"strings"
	"time"

	"github.com/millrace/millrace"
)

func init() {
	scenarios = append(scenarios, scenario{"go_keep", goKeep})
	type price struct{ Price int64 }
	type total struct{ Total int64 }
	millrace.Keyed("go_total", func(struct{}) millrace.Process[price, int64, total] {
		return millrace.Process[price, int64, total]{Row: func(k *millrace.Key[int64, total], p price) error {
			k.State += p.Price
			k.Emit(total{k.State})
			return nil
		}}
	})
	type bid struct {
		Bidder, Price int64
		Channel       string
		At            time.Time
	}
	type totalledBid struct {
		bid
		total
	}
	millrace.Keyed("go_total_of_bids", func(struct{}) millrace.Process[bid, int64, totalledBid] {
		return millrace.Process[bid, int64, totalledBid]{Row: func(k *millrace.Key[int64, totalledBid], b bid) error {
			k.State += b.Price
			k.Emit(totalledBid{b, total{k.State}})
			return nil
		}}
	})
}

// goKeep compares an operator that has keep with one that lists the same columns. Both must have the same output.
func goKeep(ctx context.Context, b *fixture) error {
	same := &outputChecker{b: b}
	contenderOf := func(name, verb string) contender {
		operators := "  rows: {from: bids, map: {auction: auction, bidder: bidder, price: price, channel: channel, at: dateTime}}\n" +
			"  out_rows: {from: rows, " + verb + "}"
		return contender{name, comparison{yaml: strings.Replace(verbYAML, "OPERATORS", operators, 1)}, same}
	}
	return b.compareOnBids(ctx,
		contenderOf("keep", "go_total: {by: [auction], keep: true, expire: never}"),
		contenderOf("listed columns", "go_total_of_bids: {by: [auction], expire: never}"))
}
