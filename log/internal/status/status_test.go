package status

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/meta"
)

// A node with stale metadata finds no fault in itself, so only the controller's verdict shows it.
func TestControllerVerdictsAreFaults(t *testing.T) {
	for want, b := range map[string]*meta.Broker{"": {}, "clock": {Skewed: true}, "metadata": {Impaired: true}} {
		var n clusterapi.Node
		describe(&n, b, new(Report))
		if got := strings.Join(n.Faults, "; "); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%+v has the faults %q, want %q", b, got, want)
		}
	}
}
