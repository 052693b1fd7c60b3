package join

import (
	"testing"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
)

var example = invitation{cluster: meta.ID{1}, secret: secret{2}, authority: peer.Fingerprint{3}, address: "a.example:9190"}

const exampleText = "mr-AQEAAAAAAAAAAAAAAAAAAAACAAAAAAAAAAAAAAAAAAAAAwAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAABhLmV4YW1wbGU6OTE5MP-x4Ic"

func TestInvitationSurvivesPasting(t *testing.T) {
	if got := example.encode(); got != exampleText {
		t.Errorf("the format has changed: %s", got)
	}
	for _, text := range []string{exampleText, "\t" + exampleText + "\r\n", `"` + exampleText + `"`, exampleText[:70] + "\n  " + exampleText[70:]} {
		if got, err := parseInvitation(text); got != example {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

func TestDamagedInvitationIsNoticed(t *testing.T) {
	for i := range exampleText {
		for _, text := range []string{exampleText[:i], exampleText[i+1:], exampleText[:i] + "_" + exampleText[i+1:]} {
			if got, err := parseInvitation(text); err == nil && got != example {
				t.Errorf("%q was read as %+v", text, got)
			}
		}
	}
}

func FuzzParseInvitation(f *testing.F) {
	f.Add(exampleText)
	f.Fuzz(func(t *testing.T, text string) {
		if i, err := parseInvitation(text); err == nil {
			if again, err := parseInvitation(i.encode()); again != i {
				t.Errorf("%+v became %+v, %v", i, again, err)
			}
		}
	})
}
