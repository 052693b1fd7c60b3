package committed

// replacing stands in place of a layout's hash if the changelog holds only a part of that state. Earlier releases
// replaced state in place. Now only a switch after a loss of records leaves it, since no old state remains then.
const replacing = "replacing"

// Replacing reports whether the changelog holds only a part of the state under a stable name.
func (r *Record) Replacing(as string) bool { return r.Layouts[as] == replacing }
