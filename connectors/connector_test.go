package connectors

import (
	"testing"

	"github.com/millrace/millrace/internal/kafka/client"
)

func TestService(t *testing.T) {
	first := Env{}.WithService("first").WithService(7)
	second := first.WithService("second")
	for want, env := range map[string]Env{"": {}, "first": first, "second": second} {
		if got, ok := Service[string](env); got != want || ok != (want != "") {
			t.Errorf("Service = %q, %t; want %q", got, ok, want)
		}
	}
}

func TestDeprecatedClusterIsAService(t *testing.T) {
	cluster := &struct{ client.Cluster }{}
	if got, _ := Service[client.Cluster](Env{Cluster: cluster}); got != cluster {
		t.Errorf("Service = %v, want the value of Env.Cluster", got)
	}
}
