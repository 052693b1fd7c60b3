package codec

import (
	"strings"
	"testing"
)

// A producer renamed price to Price, and the sum lacked half of the rows without a word.
func TestAFieldInAnotherSpellingFailsItsRow(t *testing.T) {
	for _, test := range []struct{ schema, good, row, want string }{
		{"price: int64|null", `{"price":1}`, `{"Price":1}`, "field price is missing; is it Price?"},
		{"price: int64", `{"price":1}`, `{"PRICE":1}`, "is it PRICE?"},
		{"user_name: string|null", `{}`, `{"userName":"x"}`, "is it userName?"},
		{"user: {name: string|null}", `{"user":{"name":"x"}}`, `{"user":{"Name":"x"}}`, "field user.name is missing; is it Name?"},
		{"user: {name: string|null}", `{"user":null}`, `{"User":{"name":"x"}}`, "field user is missing; is it User?"},
		{`price: int64|null, "*": json`, `{"price":1}`, `{"Price":1}`, "is it Price?"},
		{"items: [{price: int64|null}]", `{"items":[{}]}`, `{"items":[{"price":1},{"Price":1}]}`, "is it Price?"},
		{"price: int64|null, n: int64|null", `{"price":1}`, `{"Price":1,"price":null}`, ""},
		{"price: int64|null", `{"price":1}`, `{"Price":null}`, ""},
		{"price: int64|null, Price: int64|null", `{"price":1}`, `{"Price":1}`, ""},
	} {
		d := newJSONDecoder(schemaOf(t, test.schema), nil, timeReader{})
		for range 2 { // the second time, the layout knows the keys
			if err := d.Decode([]byte(test.good)); err != nil {
				t.Errorf("%s: %v", test.good, err)
			}
			if err := d.Decode([]byte(test.row)); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s as %s: got %v, want %q", test.row, test.schema, err, test.want)
			}
		}
	}
	d := newJSONDecoder(schemaOf(t, "price: int64|null, Price: int64|null"), []string{"price"}, timeReader{})
	if err := d.Decode([]byte(`{"Price":1}`)); err != nil {
		t.Errorf("a spelling that is declared but not read: %v", err)
	}
}
