package events

// Readings are small events whose keys and rate can be chosen.
type Readings struct{ Keys, PerSecond int }

// Append appends {"id":7,"key":"k12","value":815000,"at":1767225600007000}, with at in microseconds.
func (r Readings) Append(b []byte, i int) []byte {
	d := diceOf(i)
	b = number(b, `{"id":`, uint64(i))
	b = number(b, `,"key":"k`, d.roll(uint64(r.Keys)))
	b = number(b, `","value":`, d.roll(1_000_000))
	b = number(b, `,"at":`, uint64(startMs)*1000+uint64(i)*1_000_000/uint64(r.PerSecond))
	return append(b, '}')
}
