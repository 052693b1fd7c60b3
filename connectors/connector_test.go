package connectors

import "testing"

func TestService(t *testing.T) {
	first := Env{}.WithService("first").WithService(7)
	second := first.WithService("second")
	for want, env := range map[string]Env{"": {}, "first": first, "second": second} {
		if got, ok := Service[string](env); got != want || ok != (want != "") {
			t.Errorf("Service = %q, %t; want %q", got, ok, want)
		}
	}
}
