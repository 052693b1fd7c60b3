package committed

// replacing takes the place of a hash in Record.Layouts if the changelog holds only a part of that operator's state.
// A Switch after a loss of changelog records leaves it, since no old state remains then.
const replacing = "replacing"

// Replacing reports whether the changelog holds only a part of the state under a stable name.
func (r *Record) Replacing(as string) bool { return r.Layouts[as] == replacing }
