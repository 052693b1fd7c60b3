package admincmd

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
)

// frozenOnce is a cluster whose first probe hangs, whatever its context, until the test ends.
type frozenOnce struct {
	t      *testing.T
	probes atomic.Int32
}

func (f *frozenOnce) ApiVersions(context.Context) (kadm.BrokersApiVersions, error) {
	if f.probes.Add(1) == 1 {
		<-f.t.Context().Done()
	}
	return nil, nil
}

// group list waited for a frozen node long after the cluster had fenced it.
func TestListingAvoidsAFrozenBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &frozenOnce{t: t}
		probes, err := fromAllBrokers(t.Context(), f, func(context.Context) (int32, error) { return f.probes.Load(), nil })
		if err != nil || probes < 2 {
			t.Errorf("listed after %d probes: %v", probes, err)
		}
	})
}
