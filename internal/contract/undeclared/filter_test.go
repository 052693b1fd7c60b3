package undeclared

import (
	"strings"
	"testing"
)

// The quick search reads eight bytes at a time, so a name is tried at every offset, with few names and with many.
func TestFilter(t *testing.T) {
	for _, names := range [][]string{{"email", "", "e"}, {"email", "", "e", "a", "b"}} {
		f := NewFilter(names)
		for n := range 20 {
			pad := `"p":"` + strings.Repeat("x", n) + `"`
			for members, want := range map[string]string{
				``:                                   ``,
				` `:                                  ``,
				pad + `,"email":1`:                   `,` + pad,
				pad + `,"":1,` + pad:                 `,` + pad + `,` + pad,
				`"e" : [1] , ` + pad:                 `,` + pad,
				pad + `,"\u0065mail":1`:              `,` + pad,
				pad + `,"o":{"email":1},"s":"email"`: `,` + pad + `,"o":{"email":1},"s":"email"`,
				pad + ",\n \"Email\": \"a b\"":       `,` + pad + `,"Email":"a b"`,
			} {
				if got, err := f.Append([]byte(`{"id":1`), []byte("{"+members+"}")); err != nil || string(got) != `{"id":1`+want {
					t.Errorf("{%s} without %q gives %s, %v", members, names, got, err)
				}
			}
		}
	}
}
