package main

import "github.com/millrace/millrace"

type (
	config struct {
		Factor float64 `default:"2" doc:"how many times the last price a new one must be"`
	}
	offer struct{ Price float64 }
	last  struct{ Price float64 }
	jump  struct{ Before, After float64 }
)

func init() {
	millrace.Keyed("jumps", func(c config) millrace.Process[offer, last, jump] {
		return millrace.Process[offer, last, jump]{Row: func(k *millrace.Key[last, jump], o offer) error {
			if k.State.Price > 0 && o.Price >= c.Factor*k.State.Price {
				k.Emit(jump{k.State.Price, o.Price})
			}
			k.State.Price = o.Price
			return nil
		}}
	}, millrace.Doc("Reports a price that is a multiple of its key's last one."))
}
