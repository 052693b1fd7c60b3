// Package misdated tells a row from a wrong clock from one that follows a pause in the data. The engine applies
// the rule for max_ahead, and `millrace create` to its sample.
package misdated

// Following is how many rows after a jump in event time decide about it.
const Following = 1000

// Judge examines the event times of the rows that follow a jump, in order. After a pause they stay near the new
// time. After a wrong clock they drop below floor, and accepting the row would make them late.
//
// Stragglers, or one device with a slow clock, must not cost all other rows. So the row is misdated only if at some
// point most rows have dropped, or in the end half, or the last tenth without exception. back is the time of the
// last row that has dropped.
func Judge(floor int64, following []int64) (back int64, misdated bool) {
	stayed := 1
	dropped := 0
	inARow := 0
	for _, t := range following[:min(len(following), Following)] {
		if t >= floor {
			stayed, inARow = stayed+1, 0
			continue
		}
		back = t
		dropped++
		inARow++
		if dropped > stayed {
			return back, true
		}
	}
	return back, dropped > 0 && dropped >= stayed-1 || 10*inARow >= stayed+dropped
}
