package main

import "github.com/millrace/millrace"

type (
	config struct {
		Units int64 `doc:"how many units each key may use"`
	}
	usage struct{ Units int64 }
	// balance is what a pipeline with keep finds beside the row's own columns.
	balance struct {
		Used    int64 // the key's units so far
		Extra   int64 // the row's units beyond the allowance
		Crossed bool  // the row is the first with such units
	}
)

func init() {
	millrace.Keyed("allowance", func(c config) millrace.Process[usage, int64, balance] {
		return millrace.Process[usage, int64, balance]{Row: func(k *millrace.Key[int64, balance], u usage) error {
			left := c.Units - k.State
			extra := max(u.Units-max(left, 0), 0)
			k.State += u.Units
			k.Emit(balance{Used: k.State, Extra: extra, Crossed: left >= 0 && extra > 0})
			return nil
		}}
	}, millrace.Doc("Counts each row's units against its key's allowance."))
}
