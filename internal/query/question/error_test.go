package question_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/query/question"
)

func TestErrorShowsItsPlace(t *testing.T) {
	long := strings.Repeat("a", 60)
	for want, e := range map[string]*question.Error{
		"by: bad; fix it":                    question.Invalid("by", "bad").WithHint("fix it").WithHint(""),
		"where: bad\n  ä b\n    ^":           {Param: "where", Text: "ä\nb", At: 2, Message: "bad"},
		"sql:2:3: bad\n  ä b\n    ^":         {Param: "sql", Text: "a\nä\tb\nc", At: 4, Message: "bad"},
		"sql:1:1: bad\n  " + long + "…\n  ^": {Param: "sql", Text: long + "a", Message: "bad"},
	} {
		if got := e.Error(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
