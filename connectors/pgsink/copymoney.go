package pgsink

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/millrace/millrace/connectors/internal/sqlsink"
)

// moneyInArray matches an array's bounds, or one of its elements.
var moneyInArray = regexp.MustCompile(`^\[[^=]*=|"[^"]*"|[^{},"]+`)

// withoutLocale rewrites money from the source's locale into C, in which the sink's session reads it. In its own
// locale the target could take 1,50 for 150.
func withoutLocale(render sqlsink.Renderer, array bool) sqlsink.Renderer {
	return func(dst []byte, row int) ([]byte, error) {
		text, err := render(dst, row)
		if err != nil {
			return dst, err
		}
		begin := len(dst)
		if !array {
			return append(text[:begin], plainMoney(text[begin:])...), nil
		}
		return append(text[:begin], moneyInArray.ReplaceAllFunc(text[begin:], func(part []byte) []byte {
			if part[0] == '[' || string(part) == "NULL" {
				return part
			}
			return plainMoney(part)
		})...), nil
	}
}

// plainMoney keeps the integer that the server stores. Every locale prints all its digits, and C has two decimal places.
func plainMoney(printed []byte) []byte {
	number := []byte("00")
	if bytes.ContainsAny(printed, "-(−") {
		number = []byte("-00")
	}
	for _, c := range printed {
		if '0' <= c && c <= '9' {
			number = append(number, c)
		}
	}
	return slices.Insert(number, len(number)-2, '.')
}
