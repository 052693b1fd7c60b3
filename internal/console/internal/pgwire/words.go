package pgwire

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// phrases has the settings that SET, RESET and SHOW can name by keywords.
var phrases = map[string]string{
	"time zone": timeZone, "schema": searchPath, "names": "client_encoding", "role": "role",
	"session authorization": "session_authorization", "transaction isolation level": "transaction_isolation",
}

// words are those of a command that are left to parse.
type words struct {
	first string
	rest  []syntax.Word
}

func (w *words) has(key string) bool {
	return slices.ContainsFunc(w.rest, func(word syntax.Word) bool { return word.Key == key })
}

// is reports whether the next words are keys, in that order.
func (w *words) is(keys ...string) bool {
	return len(w.rest) >= len(keys) && slices.EqualFunc(w.rest[:len(keys)], keys, func(word syntax.Word, key string) bool { return word.Key == key })
}

func (w *words) accept(keys ...string) bool {
	if !w.is(keys...) {
		return false
	}
	w.rest = w.rest[len(keys):]
	return true
}

func (w *words) acceptAny(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return w.accept(key) })
}

func (w *words) unexpected() error {
	if len(w.rest) == 0 {
		return errorf(syntaxError, "syntax error at end of input")
	}
	e := errorf(syntaxError, "syntax error at or near %.60q", w.rest[0].Text)
	e.position = w.rest[0].From + 1
	return e
}

// name reads a name, a number or text.
func (w *words) name() (string, error) {
	if len(w.rest) == 0 || w.rest[0].Symbol {
		return "", w.unexpected()
	}
	name := w.rest[0].Text
	w.rest = w.rest[1:]
	return name, nil
}

func (w *words) savepoint() (string, error) {
	if len(w.rest) > 1 {
		w.accept("savepoint")
	}
	return w.name()
}

// setting reads the name of one, and reports whether that was a phrase.
func (w *words) setting() (name string, phrase bool, err error) {
	for keys, name := range phrases {
		if w.accept(strings.Fields(keys)...) {
			return name, true, nil
		}
	}
	name, err = w.name()
	for err == nil && w.accept(".") {
		var part string
		part, err = w.name()
		name += "." + part
	}
	return strings.ToLower(name), false, err
}

// value reads a list, and returns it as SHOW prints it. With names, its items are quoted where they have to be.
func (w *words) value(names bool) (string, error) {
	var items []string
	for more := true; more; more = w.accept(",") {
		sign := ""
		if w.accept("-") {
			sign = "-"
		} else {
			w.accept("+")
		}
		item, err := w.name()
		if err != nil {
			return "", err
		}
		if names {
			item = quoteName(item)
		}
		items = append(items, sign+item)
	}
	return strings.Join(items, ", "), nil
}

// interval reads what follows SET TIME ZONE INTERVAL, and returns it as the value of the setting.
func (w *words) interval() (string, error) {
	length, err := w.name()
	if !w.accept("hour", "to", "minute") && w.accept("hour") && !strings.ContainsAny(length, ":hH") {
		length += " hours"
	}
	return "interval '" + length + "'", err
}

// quoteName returns a name as it is written in a list.
func quoteName(name string) string {
	if name != "" && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_0123456789") == "" && !strings.ContainsAny(name[:1], "0123456789") {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}
