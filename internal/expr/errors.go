package expr

import (
	"fmt"
	"sort"
	"unicode/utf8"
)

// Error is a compile error in an expression.
type Error struct {
	From, To int    // runes of the text that are at fault: [From, To)
	Msg      string // what is wrong
	Hint     string // what to do about it; may be empty
	Rule     string // a short stable name such as unknown-column or type-mismatch

	//lint:ignore U1000 diagnosis.Of reads it, through a method of that package
	carrier
}

func (e *Error) Error() string {
	s := fmt.Sprintf("at character %d: %s", e.From+1, e.Msg)
	if e.Hint != "" {
		s += "; " + e.Hint
	}
	if e.Rule != "" {
		s += " [" + e.Rule + "]"
	}
	return s
}

// Shift returns the error as seen from a text in which the expression starts at rune offset
// by, for instance the argument of a call (see Arg.From).
func (e *Error) Shift(by int) *Error {
	c := *e
	c.From += by
	c.To += by
	return &c
}

// within clamps the position to the text: expr-lang gives some nodes no position, and EOF
// lies beyond the end.
func (e *Error) within(text string) {
	n := max(1, utf8.RuneCountInString(text))
	e.From = min(e.From, n-1)
	e.To = min(max(e.To, e.From+1), n)
}

// Fault is a runtime error for one row, such as an overflow, a division by zero or a failed
// conversion.
type Fault struct {
	Text     string // the whole expression
	From, To int    // runes of Text that failed
	Msg      string

	//lint:ignore U1000 diagnosis.Of reads it, through a method of that package
	carrier
}

func (f *Fault) Error() string {
	return fmt.Sprintf("%s (in %q at character %d)", f.Msg, excerpt(f.Text), f.From+1)
}

// RowError is the fault of one row.
type RowError struct {
	Row int32 // physical index into the batch
	Err error // a *Fault
}

// RowErrors are the rows of a batch that failed, ascending, each at most once. A nil
// *RowErrors means none. It is valid until the Eval's next call.
type RowErrors struct {
	List []RowError
}

// Len returns the number of rows that failed; it may be called on nil.
func (r *RowErrors) Len() int {
	if r == nil {
		return 0
	}
	return len(r.List)
}

// Get returns the fault of a row, or nil; it may be called on nil.
func (r *RowErrors) Get(row int32) error {
	if r == nil {
		return nil
	}
	i := sort.Search(len(r.List), func(i int) bool { return r.List[i].Row >= row })
	if i < len(r.List) && r.List[i].Row == row {
		return r.List[i].Err
	}
	return nil
}

// clip shortens a text for a message, at a rune boundary.
func clip(s string, max int) string {
	if len(s) <= max {
		return s
	}
	for max > 0 && s[max]&0xC0 == 0x80 {
		max--
	}
	return s[:max] + "…"
}
