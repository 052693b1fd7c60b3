package postgres

import "testing"

func TestMatchesStandby(t *testing.T) {
	for setting, want := range map[string]bool{
		"": false, "a, b": false, `"a*"`: false, `FIRST 1 ("a, *")`: false, "millrace": false,
		"*": true, `"*"`: true, "ANY 2(a,*)": true, `a, "Millrace 1"`: true,
	} {
		if got := matchesStandby(setting, "millrace 1"); got != want {
			t.Errorf("%s: got %v, want %v", setting, got, want)
		}
	}
}
