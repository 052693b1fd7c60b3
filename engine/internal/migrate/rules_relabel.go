package migrate

import (
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/statelayout"
)

// A layout has the text of its keys and arguments, so any other text makes the state unfit. After these changes the
// state of a stream can still be read as it is, so its stored layout gets the new text:
//
//   - The user has put float(...) around an aggregate's key or argument that used to give a float64.
//   - SQL generates other code for a timestamp without time zone in such a key or argument.
//   - An expression gives the same type as before, but now computes its literals as decimals.
//
// The last two change only rare values. That equals an edit upstream: it applies to later rows. An operator that reads
// a table is not relabelled, since it must retract rows as it has added them. It is rebuilt from the table's state.

const (
	wallClock   = "* 86400000000"   // is in the code that reads a time on the zone's clock
	skippedTime = "skips this time" // is in the code that fails for a time which the zone skips
)

// relabel returns the stored layout with the present text of those expressions whose state stays. It reports whether
// there are any.
func relabel(n *dsl.Node, stored statelayout.Layout) (_ statelayout.Layout, changed bool) {
	now := n.Op.StateLayout
	if len(n.TableInputs()) > 0 {
		return stored, false
	}
	if strings.ReplaceAll(now.Encode(), `,"exact":true`, "") == stored.Encode() {
		return now, true
	}
	if stored.Kind != statelayout.Aggregate || now.Kind != stored.Kind || stored.Zone != "" && now.Zone != "" && stored.Zone != now.Zone {
		return stored, false
	}
	r, was := relabeling{ofQuery: n.PartOf != ""}, stored.Encode()
	if r.keepsKey(stored.Input(0).Key, now.Input(0).Key) {
		stored.Inputs = now.Inputs
	}
	calls := stored.Calls
	stored.Calls = slices.Clone(calls)
	for i, call := range calls {
		if at := pair(calls, now.Calls, i, r.keepsCall); at >= 0 {
			stored.Calls[i] = withTextOf(now.Calls[at], call)
		}
	}
	if changed = stored.Encode() != was; changed && r.ofQuery {
		stored.Zone = now.Zone
	}
	return stored, changed
}

// pair returns the index of the item in now that continues was[i], or -1 unless both continue only each other.
func pair[T any](was, now []T, i int, keeps func(was, now T) bool) (at int) {
	at = -1
	for j := range now {
		if !keeps(was[i], now[j]) {
			continue
		}
		if at >= 0 {
			return -1
		}
		at = j
	}
	for other := range was {
		if at >= 0 && other != i && keeps(was[other], now[at]) {
			return -1
		}
	}
	return at
}

// relabeling decides which texts of one aggregate stand for the same state.
type relabeling struct{ ofQuery bool }

// keepsKey reports whether each column of the key continues the stored column in its place. A query sorts its key by
// names that it derives from the code, so the columns can change places.
func (r relabeling) keepsKey(was, now []statelayout.Column) bool {
	for i := range was {
		if pair(was, now, i, r.keepsColumn) != i {
			return false
		}
	}
	return len(was) == len(now)
}

func (r relabeling) keepsColumn(was, now statelayout.Column) bool {
	switch {
	case was.Type != now.Type || was.Name != now.Name && !r.ofQuery:
		return false
	case now.Formula.Text == "" || was.Formula.Text == now.Formula.Text:
		return was.Name == now.Name && was.Formula.Text == now.Formula.Text && was.Formula.Zone == now.Formula.Zone
	case was.Formula.Text == "":
		return r.keepsText(was.Name, now.Formula.Text)
	}
	return (was.Formula.Zone == "" || now.Formula.Zone == "" || was.Formula.Zone == now.Formula.Zone) && r.keepsText(was.Formula.Text, now.Formula.Text)
}

func (r relabeling) keepsCall(was, now statelayout.Call) bool {
	return was.Function == now.Function && r.keepsText(was.Where, now.Where) &&
		slices.EqualFunc(was.Args, now.Args, func(was, now statelayout.Argument) bool {
			return was.Type == now.Type && r.keepsText(was.Text, now.Text)
		})
}

// withTextOf returns a stored call with the text of a present one.
func withTextOf(now, stored statelayout.Call) statelayout.Call {
	stored.Where, stored.Args = now.Where, slices.Clone(stored.Args)
	for i := range stored.Args {
		stored.Args[i].Text = now.Args[i].Text
	}
	return stored
}

// keepsText reports whether two expressions of the same type are equal, or differ by one of those changes.
func (r relabeling) keepsText(was, now string) bool {
	if was == now {
		return true
	}
	if !r.ofQuery {
		return now == "float("+was+")"
	}
	wasFormer := !strings.Contains(was, wallClock) || strings.Contains(was, skippedTime)
	return wasFormer && strings.Contains(now, wallClock) && slices.Equal(subjectsOf(was), subjectsOf(now))
}

var (
	word = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\w+\(?`)
	// subject matches the words that come from the query: a column, a format of times, or a length of time.
	subject = regexp.MustCompile(`^(?:\pL\w*|".*%.*"|"\d+\pL+")$`)
)

// subjectsOf returns what the code for a time reads. A correction keeps that, and most edits do not.
func subjectsOf(code string) []string {
	words := slices.DeleteFunc(word.FindAllString(code, -1), func(w string) bool {
		return !subject.MatchString(w) || slices.Contains([]string{"let", "nil", "and", "or", "not", `"%F %T.%f"`}, w)
	})
	slices.Sort(words)
	return slices.Compact(words)
}
