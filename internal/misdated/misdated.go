// Package misdated tells a row from a wrong clock from one that follows a pause in the data. The engine applies
// the rule for max_ahead, and `millrace create` to its sample.
package misdated

// Following is how many rows after a jump in event time decide about it.
const Following = 1000

// Judge examines the event times of the rows that follow a jump, in order. After a pause they stay near the new
// time. After a wrong clock they drop below floor, and accepting the row would make them late.
//
// A few stragglers can follow a pause too, and must not cost every row before them. So the row is misdated if
// at some point most rows have dropped, or in the end a tenth. back is the time of the last that has.
func Judge(floor int64, following []int64) (back int64, misdated bool) {
	stayed, dropped := 1, 0
	for _, t := range following[:min(len(following), Following)] {
		if t >= floor {
			stayed++
		} else if back, dropped = t, dropped+1; dropped > stayed {
			return back, true
		}
	}
	return back, 10*dropped >= stayed+dropped
}
