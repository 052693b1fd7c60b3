package events

// paymentLag is the number of pairs of orders between an order and its payments.
const paymentLag = 500

// Checkout appends an order or a payment of examples/checkout, and returns its topic and a key that an order shares with its payments.
//
// Five events make a pair of orders. One is paid at once, a tenth of the time too little. The other is paid in two parts, sometimes too much.
// Only an order's last payment can complete it, so the outcomes do not depend on which topic is read first.
func Checkout(b []byte, i int) (event []byte, topic string, key int) {
	pair, step := i/5, i%5
	topic, begin := "payments", `{"order":"order-`
	if step < 2 {
		pair += paymentLag
		topic, begin = "orders", `{"id":"order-`
	}
	order := 2*pair + [...]int{0, 1, 0, 1, 1}[step]
	d := diceOf(order)
	cents := 500 + d.roll(20_000)
	switch {
	case step == 3, step == 2 && d.roll(10) == 0:
		cents /= 2
	case step == 4:
		cents = cents - cents/2 + 100*d.roll(2)
	}
	b = number(b, begin, uint64(order))
	b = number(b, `","cents":`, cents)
	return append(b, '}'), topic, pair
}
