package expr

// value is one cell in the row interpreter. Which field counts follows from the
// static kind of the node: i for the integer lane and for bool (0 or 1), f, s, or
// x for lists and objects.
type value struct {
	null   bool
	k      kind // of a tagged value; see nested.go
	inline bool // it holds the undeclared members of its object; see undeclared.go
	i      int64
	f      float64
	s      string
	x      *composite
}

var nullValue = value{null: true}

// setBool makes v a boolean in place, which is quicker than the copy of a value.
func (v *value) setBool(b bool) { *v = value{k: kBool, i: int64(b2i(b))} }

func boolValue(b bool) value { return value{k: kBool, i: int64(b2i(b))} }

// cellOf returns the value as a cell of type T.
func cellOf[T cell](v *value) T {
	var out T
	switch p := any(&out).(type) {
	case *int64:
		*p = v.i
	case *float64:
		*p = v.f
	case *uint8:
		*p = uint8(v.i)
	case *string:
		*p = v.s
	}
	return out
}

// valueOf returns the cell as a value. A triNull becomes null.
func valueOf[T cell](c T) value {
	switch x := any(c).(type) {
	case int64:
		return value{i: x}
	case float64:
		return value{f: x}
	case uint8:
		return value{i: int64(x & 1), null: x == triNull}
	case string:
		return value{s: x}
	}
	return nullValue
}
