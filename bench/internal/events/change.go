package events

import "strconv"

// How many keys the tables of Change have, and how many regions.
const (
	changedOrders    = 300_000
	changedCustomers = 30_000
	regions          = 100
)

// Change sets or deletes a random row of the tables "order" and "customer". It also returns the table and
// the row's key. All rows change equally often, and a tenth of the changes are deletes.
//
//	{"order":4711,"customer":815,"amount":6200,"deleted":false}
//	{"customer":815,"region":17,"deleted":false}
func Change(b []byte, i int) (event []byte, table string, key int) {
	d := diceOf(i)
	id := d.roll(changedOrders + changedCustomers)
	if id < changedCustomers {
		table = "customer"
		b = number(b, `{"customer":`, id)
		b = number(b, `,"region":`, d.roll(regions))
	} else {
		table = "order"
		b = number(b, `{"order":`, id)
		b = number(b, `,"customer":`, d.roll(changedCustomers))
		b = number(b, `,"amount":`, d.roll(100_000))
	}
	b = strconv.AppendBool(append(b, `,"deleted":`...), d.roll(10) == 0)
	return append(b, '}'), table, int(id)
}

// WideChange is Change with eight more columns, and about 330 bytes.
func WideChange(b []byte, i int) (event []byte, table string, key int) {
	b, table, key = Change(b, i)
	d := diceOf(^i)
	b = number(b[:len(b)-1], `,"updated":`, uint64(TimeMs(i)))
	b = number(b, `,"clerk":`, d.roll(1000))
	b = number(b, `,"contact":"Customer `, d.roll(Bidders))
	b = number(b, `","email":"customer`, d.roll(Bidders))
	b = number(b, `@example.com","street":"Mill Road `, 1+d.roll(200))
	b = text(b, `","city":"`, d.pick("München", "Austin", "Lyon", "Osaka", "Recife", "Pune"))
	b = append(b, `","note":"`...)
	for range 12 {
		b = text(b, d.pick("please", "leave", "parcel", "behind", "garden", "gate", "ring", "twice", "before", "noon"), " ")
	}
	b = strconv.AppendUint(append(b, `","trace":"`...), mix(uint64(d)), 16)
	return append(b, `"}`...), table, key
}
