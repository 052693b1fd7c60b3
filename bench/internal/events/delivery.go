package events

// RepeatEvery is the distance between two deliveries that repeat an ID. Each is the last of that many.
const RepeatEvery = 1000

// Deliveries are events with IDs like UUIDs, 2000 to a second of event time. Nearly every ID is new.
type Deliveries struct {
	// Later, if not 0, is the event from which the times are three days later. It is a multiple of RepeatEvery.
	Later int
}

// Append appends {"id":"6f1c0a52-93be-07d4-c1a8-5e20b7f3d946","at":1767225600003500}, with at in microseconds.
func (s *Deliveries) Append(b []byte, i int) []byte {
	at, first := uint64(startMs)*1000+uint64(i)*500, 0
	if s.Later > 0 && i >= s.Later {
		at, first = at+3*24*3600*1_000_000, s.Later
	}
	d, id := diceOf(i), i
	if i%RepeatEvery == RepeatEvery-1 {
		earlier := first + int(d.roll(uint64(i-first)))
		id = earlier &^ 1 // an even event is no repeat
	}
	b = UUID(append(b, `{"id":"`...), id)
	return append(number(b, `","at":`, at), '}')
}

// UUID appends ID number i, which looks like a random UUID.
func UUID(b []byte, i int) []byte {
	d := diceOf(i)
	for _, digits := range [...]int{8, 4, 4, 4, 12} {
		for bits := d.roll(1 << 48); digits > 0; digits-- {
			b, bits = append(b, "0123456789abcdef"[bits&15]), bits>>4
		}
		b = append(b, '-')
	}
	return b[:len(b)-1]
}
