package main

import extend "github.com/millrace/millrace"

// count_bids counts a key's bids of some least price, and emits every fifth count. The order of the bids does not matter.
func init() {
	type bid struct{ Price int64 }
	type count struct{ Bids int64 }
	extend.Keyed("count_bids", func(c struct{ Least int64 }) extend.Process[bid, count, count] {
		return extend.Process[bid, count, count]{Row: func(k *extend.Key[count, count], b bid) error {
			if b.Price < c.Least {
				return nil
			}
			k.State.Bids++
			if k.State.Bids%5 == 1 {
				k.Emit(k.State)
			}
			return nil
		}}
	})
}
