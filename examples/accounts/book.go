package main

import (
	"github.com/millrace/millrace"
	pb "github.com/millrace/millrace/examples/accounts/accountspb"
)

// recentBookings is how many bookings an account remembers.
const recentBookings = 10

type process = millrace.Process[*pb.Booking, *pb.Account, *pb.Overdraft]

func init() {
	millrace.Keyed("book", func(struct{}) process { return process{Row: book} }, millrace.Doc("Keeps each account's balance, and emits overdrafts."))
}

func book(k *millrace.Key[*pb.Account, *pb.Overdraft], b *pb.Booking) error {
	if k.State == nil {
		k.State = &pb.Account{}
	}
	a := k.State
	a.Balance += b.Cents
	a.Recent = append(a.Recent[max(0, len(a.Recent)+1-recentBookings):], b)
	if a.Balance < 0 && b.Cents < 0 {
		k.Emit(&pb.Overdraft{Balance: a.Balance})
	}
	return nil
}
