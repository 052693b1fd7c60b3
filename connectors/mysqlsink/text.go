package mysqlsink

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// safeDigits is the number of decimal digits that any float64 keeps.
const safeDigits = 15

var (
	textBytes = map[string]int{"tinytext": 1<<8 - 1, "text": 1<<16 - 1, "mediumtext": 1<<24 - 1}

	errPadding = errors.New("the text would lose the spaces at its end")
)

// textCheck returns a function that fails for the texts that the server would change without an error, even in
// strict mode. It returns nil if the column takes no text. A key must be spelled as the server prints it.
func textCheck(c mysqlconn.Column, key bool) func([]byte) error {
	fraction := fmt.Sprintf(`(\.\d{0,%d}0*)?`, c.Scale)
	if key && c.Scale == 0 {
		fraction = ""
	} else if key {
		fraction = fmt.Sprintf(`\.\d{%d}`, c.Scale)
	}
	switch c.Kind {
	case mysqlconn.Char, mysqlconn.Text, mysqlconn.Binary, mysqlconn.Blob, mysqlconn.Inet4, mysqlconn.Inet6:
		return lengthCheck(c)
	case mysqlconn.JSON:
		if c.TypeName == "json" {
			return checkJSONNumbers
		}
		return lengthCheck(c) // MariaDB keeps the text
	case mysqlconn.Enum, mysqlconn.Set:
		return labelCheck(c)
	case mysqlconn.Int, mysqlconn.Decimal:
		return formCheck(`-?(0|[1-9]\d*)` + fraction)
	case mysqlconn.Bit:
		return formCheck(`0|[1-9]\d*`)
	case mysqlconn.Year:
		return formCheck(`0|0000|[12]\d{3}`)
	case mysqlconn.Date:
		return formCheck(`\d{4}-\d\d-\d\d`)
	case mysqlconn.DateTime, mysqlconn.Timestamp:
		return formCheck(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d` + fraction)
	case mysqlconn.Time:
		return formCheck(`-?[1-8]?\d\d:\d\d:\d\d` + fraction)
	case mysqlconn.UUID:
		if key {
			return formCheck(`[\da-f]{8}(-[\da-f]{4}){4}[\da-f]{8}`)
		}
		return lengthCheck(c)
	}
	return nil
}

func formCheck(pattern string) func([]byte) error {
	form := regexp.MustCompile(`^(` + pattern + `)$`)
	return func(text []byte) error {
		if !form.Match(text) {
			return fmt.Errorf("%.60q would be rounded, or is not written as the server prints this type", text)
		}
		return nil
	}
}

// lengthCheck covers padding: the server cuts white space that does not fit, and fills a BINARY with zeros.
func lengthCheck(c mysqlconn.Column) func([]byte) error {
	characters, size := math.MaxInt, cmp.Or(textBytes[c.TypeName], math.MaxInt)
	if c.Size > 0 && !isBinary(c) {
		characters = c.Size
	}
	return func(text []byte) error {
		switch {
		case len(text) > characters && utf8.RuneCount(text) > characters:
			return fmt.Errorf("the text has %d characters", utf8.RuneCount(text))
		case c.Kind == mysqlconn.Binary && len(text) != c.Size, len(text) > size && text[len(text)-1] <= ' ':
			return fmt.Errorf("the value has %d bytes", len(text))
		case c.Kind == mysqlconn.Char && bytes.HasSuffix(text, []byte(" ")):
			return errPadding
		}
		return nil
	}
}

// labelCheck wants the labels themselves, and those of a set in their order. The server would also take another
// case, or the number of a label.
func labelCheck(c mysqlconn.Column) func([]byte) error {
	numbers := map[string]int{}
	for i, label := range c.Labels {
		numbers[label] = i + 1
	}
	return func(text []byte) error {
		rest, last := text, 0
		for more := c.Kind == mysqlconn.Enum || len(text) > 0; more; {
			label := rest
			more = false
			if c.Kind == mysqlconn.Set {
				label, rest, more = bytes.Cut(rest, []byte(","))
			}
			if n := numbers[string(label)]; n > last {
				last = n
			} else if shown := mysqlconn.CatalogLabel(string(label)); shown == string(label) || numbers[shown] == 0 {
				return fmt.Errorf("%.60q does not have the column's labels as they are declared", text)
			}
		}
		return nil
	}
}

// checkJSONNumbers fails for a number that MySQL cannot keep as an integer of 64 bits or a float64.
func checkJSONNumbers(text []byte) error {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case c == '-' || '0' <= c && c <= '9':
			number := text[i : len(text)-len(bytes.TrimLeft(text[i:], "0123456789.eE+-"))]
			i += len(number) - 1
			if len(number) > safeDigits && !survives(number) {
				return fmt.Errorf("%.60s would be rounded; a LONGTEXT column keeps it", number)
			}
		}
	}
	return nil
}

func survives(number []byte) bool {
	if !bytes.ContainsAny(number, ".eE") && fitsInteger(number) {
		return true
	}
	var given, kept [32]byte
	f, _ := strconv.ParseFloat(string(number), 64) // an overflow prints differently
	digits := significant(append(given[:0], number...))
	return bytes.Equal(digits, significant(strconv.AppendFloat(kept[:0], f, 'e', -1, 64))) ||
		bytes.Equal(digits, significant(strconv.AppendFloat(kept[:0], f, 'e', len(digits)-1, 64)))
}

// fitsInteger reports whether an integer without leading zeros is an int64 or a uint64.
func fitsInteger(number []byte) bool {
	limit := "18446744073709551615"
	if number[0] == '-' {
		limit = "-9223372036854775808"
	}
	return len(number) < len(limit) || len(number) == len(limit) && string(number) <= limit
}

// significant reduces a number to its significant digits, in place.
func significant(number []byte) []byte {
	if e := bytes.IndexAny(number, "eE"); e >= 0 {
		number = number[:e]
	}
	return bytes.Trim(slices.DeleteFunc(number, func(c byte) bool { return c == '.' }), "-0")
}
