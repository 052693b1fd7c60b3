package events

import (
	"strconv"
	"time"
)

// Order is an event as a shop's service writes it: about 530 bytes of JSON with objects, a list,
// money, RFC 3339 times and escapes. coupon, customer.email, shipping.note and gift are optional.
//
//	{"id":7,"at":"2026-01-01T00:00:00.000Z","status":"paid","shop":4711,
//	 "customer":{"id":815000,"name":"…","email":"…","country":"DE"},"coupon":"…",
//	 "items":[{"sku":"SKU-17","name":"…","qty":2,"price":19.90},…],"total":39.80,"currency":"EUR",
//	 "shipping":{"method":"express","street":"…","city":"…","zip":"…","note":"…"},"gift":true,"trace":"…"}
func Order(b []byte, i int) []byte {
	d := diceOf(i)
	b = number(b, `{"id":`, uint64(i))
	b = time.UnixMilli(TimeMs(i)).UTC().AppendFormat(append(b, `,"at":"`...), "2006-01-02T15:04:05.000Z07:00")
	b = text(b, `","status":"`, d.pick("paid", "paid", "open", "shipped", "cancelled"))
	b = number(b, `","shop":`, d.roll(Auctions))

	customer := d.roll(Bidders)
	b = number(b, `,"customer":{"id":`, customer)
	b = number(b, `,"name":"Customer `, customer)
	if d.roll(4) > 0 {
		b = append(number(b, `","email":"customer`, customer), "@example.com"...)
	}
	b = text(b, `","country":"`, d.pick("DE", "US", "FR", "JP", "BR", "IN"), `"}`)
	if d.roll(3) == 0 {
		b = append(number(b, `,"coupon":"SAVE`, 5+d.roll(30)), '"')
	}

	b = append(b, `,"items":[`...)
	total := uint64(0)
	for range 1 + d.roll(5) {
		qty, cents := 1+d.roll(4), 99+d.roll(20_000)
		if d.roll(50) == 0 {
			qty += 100
		}
		total += qty * cents
		b = number(b, `{"sku":"SKU-`, d.roll(100_000))
		b = text(b, `","name":"`, d.pick("Desk lamp", "Café crème", `Monitor, 27\"`, "Oak shelf", "USB cable"))
		b = append(money(number(b, `","qty":`, qty), `,"price":`, cents), "},"...)
	}
	b = money(b[:len(b)-1], `],"total":`, total)

	b = text(b, `,"currency":"EUR","shipping":{"method":"`, d.pick("standard", "express", "pickup"))
	b = number(b, `","street":"Mill Road `, 1+d.roll(200))
	b = text(b, `","city":"`, d.pick("München", "Austin", "Lyon", "Osaka", "Recife", "Pune"))
	b = number(b, `","zip":"`, 10_000+d.roll(90_000))
	if d.roll(5) == 0 {
		b = append(b, `","note":"Ring twice.\nThe dog is friendly.`...)
	}
	b = append(b, `"}`...)
	if d.roll(2) == 0 {
		b = append(b, `,"gift":true`...)
	}
	b = strconv.AppendUint(append(b, `,"trace":"`...), mix(uint64(d)), 16)
	return append(b, `"}`...)
}

func money(b []byte, before string, cents uint64) []byte {
	return append(number(b, before, cents/100), '.', byte('0'+cents/10%10), byte('0'+cents%10))
}
