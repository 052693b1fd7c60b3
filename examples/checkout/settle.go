package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace"
)

type config struct {
	Within time.Duration `doc:"how long an order waits for its payments, and a payment for its order"`
}

// order and payment are the rows of the two inputs. Their key is the order's ID.
type (
	order   struct{ Cents int64 }
	payment struct{ Cents int64 }
)

// account is the state of an open order. Payments can come first, since two topics have no order between them.
type account struct {
	Due, Paid int64
}

type outcome struct {
	Status string
	Refund int64
}

type key = millrace.Key[account, outcome]

func init() {
	millrace.Keyed2("settle", func(c config) millrace.Process2[order, payment, account, outcome] {
		return millrace.Process2[order, payment, account, outcome]{Left: c.place, Right: c.pay, Timer: giveUp}
	}, millrace.Doc("Matches orders with their payments, and cancels those that are not paid in time."))
}

func (c config) place(k *key, o order) error {
	if k.State.Due > 0 {
		return errors.New("the order is open already")
	}
	if o.Cents <= 0 {
		return fmt.Errorf("an order of %d cents", o.Cents)
	}
	k.State.Due = o.Cents
	k.SetTimer(k.Time().Add(c.Within))
	closeIfPaid(k)
	return nil
}

func (c config) pay(k *key, p payment) error {
	if p.Cents <= 0 {
		return fmt.Errorf("a payment of %d cents", p.Cents)
	}
	if k.State == (account{}) {
		k.SetTimer(k.Time().Add(c.Within))
	}
	k.State.Paid += p.Cents
	closeIfPaid(k)
	return nil
}

func closeIfPaid(k *key) {
	if k.State.Due == 0 || k.State.Paid < k.State.Due {
		return
	}
	k.Emit(outcome{Status: "paid", Refund: k.State.Paid - k.State.Due})
	k.ClearState()
	k.ClearTimer()
}

func giveUp(k *key) error {
	status := "cancelled"
	if k.State.Due == 0 {
		status = "unknown"
	}
	k.Emit(outcome{Status: status, Refund: k.State.Paid})
	k.ClearState()
	return nil
}
