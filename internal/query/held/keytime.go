package held

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/internal/query/outputs"
)

// keyTimeDigits reach from the year to the second.
const keyTimeDigits = 14

// timeInKey returns how many times precede the time column in the keys of a table, or -1 if its keys lack that column.
func timeInKey(sink *outputs.Sink) (earlier int) {
	at := slices.Index(sink.Key, sink.Time)
	if at < 0 || !sink.Table {
		return -1
	}
	for _, c := range sink.Schema().Columns {
		if isTime(c) && slices.Contains(sink.Key[:at], c.Name) {
			earlier++
		}
	}
	return earlier
}

// keyTime returns the digits of a time in a record's key as one number. earlier is a result of timeInKey.
//
// A tombstone has no other time. No answer depends on the number's being right, only on equal keys giving equal numbers:
// records cannot replace or delete a row if their keys all give other numbers than the row's.
// Indexes store these numbers, so a change needs a new indexVersion.
func keyTime(key []byte, earlier int) (digits int64, found bool) {
	for at := 0; earlier >= 0; at++ {
		dash := bytes.IndexByte(key[at:], '-')
		if dash < 0 {
			break
		}
		at += dash
		if at < 4 || at+6 > len(key) || key[at+3] != '-' || !isDigit(key[at-4]) || !isDigit(key[at+5]) {
			continue
		}
		if earlier--; earlier < 0 {
			return digitsOf(key[at-4:]), true
		}
	}
	return 0, false
}

// digitsOf reads a date or a timestamp up to its closing quote.
func digitsOf(text []byte) (digits int64) {
	count := 0
	for _, c := range text {
		if c == '"' || count == keyTimeDigits {
			break
		}
		if isDigit(c) {
			digits, count = 10*digits+int64(c-'0'), count+1
		}
	}
	for range keyTimeDigits - count {
		digits *= 10
	}
	return digits
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
