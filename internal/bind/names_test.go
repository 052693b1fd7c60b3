package bind

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

type secrets struct{ Token string }

type account struct {
	UserID   string `json:"userId,omitempty"`
	Password string `json:"-"`
	Same     string `json:"same"`
	Chosen   string `json:"other" millrace:"chosen"`
	Homes    []*struct {
		ZipCode string `json:"zip"`
	}
	secrets `json:"-"`
	age     int
	skipped int `millrace:"-"`
}

func warnedFields(warnings []string) (fields []string) {
	for _, w := range warnings {
		fields = append(fields, strings.TrimPrefix(strings.Fields(w)[0], "account."))
	}
	return fields
}

// A field tagged json:"-" was published without a word.
func TestJSONTagsThatDisagreeAreNamed(t *testing.T) {
	warnings := must(Of[account]()).Warnings()
	if got := warnedFields(warnings); !slices.Equal(got, []string{"UserID", "Password", "Homes.ZipCode", "Token"}) {
		t.Errorf("warnings for %q", got)
	}
	wantError(t, Warn(spec.Pos{}, "verb", warnings), "account.Password has `json:\"-\"`, but is the column password; add `millrace:\"-\"`")
}

func TestInputHasJSONNamesAndHiddenColumns(t *testing.T) {
	type home struct{ Zip string }
	type input struct {
		ID                            string `millrace:"userId"`
		Password, Same, Chosen, Token string
		Homes                         []home
		Age, Skipped                  int
	}
	got := must(convert[account](input{ID: "u1", Homes: []home{{"10115"}}, Age: 1}))
	if got.UserID != "u1" || got.Homes[0].ZipCode != "10115" || got.age+got.skipped != 0 {
		t.Errorf("got %+v", got)
	}
	match := must(must(Of[account]()).Match(must(Of[input]()).Schema()))
	if got := warnedFields(match.Warnings()); !slices.Equal(got, []string{"Password", "Token", "age"}) {
		t.Errorf("warnings for %q", got)
	}
}
