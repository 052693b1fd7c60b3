package route

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

// run runs the node's View until stop or the end of the test, and waits for its first round.
func (n *node) run() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		n.view.Run(ctx)
	}()
	stop = func() { cancel(); <-done }
	n.t.Cleanup(stop)
	time.Sleep(2 * barrierTime)
	return stop
}

func TestNodeIsCutOffBeforeItIsFencedAndReturns(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		n := c[1]
		n.run()
		n.set(&n.cutOff, true)
		if time.Sleep(sessionTimeout / 2); n.view.CutOff() || len(n.view.Changed()) > 0 {
			t.Fatal("cut off after half a session")
		}
		if time.Sleep(sessionTimeout / 2); !n.view.CutOff() || len(n.view.Changed()) == 0 {
			t.Fatal("not cut off, or not signalled, after a whole session")
		}
		if err := n.view.Refresh(t.Context()); !errors.Is(err, ErrCutOff) {
			t.Errorf("Refresh while cut off: %v", err)
		}
		<-n.view.Changed()
		n.set(&n.cutOff, false)
		if time.Sleep(sessionTimeout); n.view.CutOff() || len(n.view.Changed()) == 0 {
			t.Error("the return is not noticed, or not signalled")
		}
	})
}

func TestPartitionIsInDoubtIfAnotherNodeMayLeadIt(t *testing.T) {
	for name, change := range map[string]func(*node){
		"node 3 is silent":          func(n *node) { n.set(&n.silent, true) },
		"node 3 has newer metadata": func(n *node) { n.learn() },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c cluster) {
				n := c[1]
				n.run()
				change(c[3])
				if time.Sleep(sessionTimeout); n.view.InDoubt(&meta.Partition{ISR: []int32{1, 3}}) {
					t.Error("in doubt while in contact with the controller")
				}
				n.set(&n.cutOff, true)
				time.Sleep(sessionTimeout)
				for _, p := range []struct {
					isr, elr []int32
					want     bool
				}{{[]int32{1}, nil, false}, {[]int32{1, 2}, nil, false}, {[]int32{1, 3}, nil, true}, {[]int32{1}, []int32{3}, true}} {
					if got := n.view.InDoubt(&meta.Partition{ISR: p.isr, ELR: p.elr}); got != p.want {
						t.Errorf("ISR %v, ELR %v: in doubt is %t", p.isr, p.elr, got)
					}
				}
			})
		})
	}
}

// A round that has begun may miss a change that its late callers must see.
func TestRefreshesShareTheNextRound(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		n := c[1]
		stop := n.run()
		refresh := func() error { return n.view.Refresh(t.Context()) }
		first := begin(refresh)
		late := []chan error{begin(refresh), begin(refresh), begin(refresh)}
		if err := <-first; err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); len(late[0]) > 0 {
			t.Fatal("a caller was served by a round that began before its call")
		}
		if err := errors.Join(<-late[0], <-late[1], <-late[2]); err != nil {
			t.Fatal(err)
		}
		if stop(); n.barriers != 3 {
			t.Errorf("%d rounds, want Run's own and two more", n.barriers)
		}
		if err := refresh(); !errors.Is(err, ErrCutOff) {
			t.Errorf("Refresh after Run: %v", err)
		}
	})
}

func TestCallEndsWhenItsNodeIsFenced(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		c[2].set(&c[2].silent, true)
		result := begin(func() error {
			_, err := c[1].view.call(t.Context(), 2, methodIndex, nil)
			return err
		})
		if time.Sleep(time.Minute); len(result) > 0 {
			t.Fatalf("gave up on a node that is not fenced: %v", <-result)
		}
		c[1].learn(&meta.Broker{NodeID: 2, Fenced: true})
		if time.Sleep(2 * pollInterval); len(result) == 0 || (<-result).Error() != "node 2 is down" {
			t.Error("the call does not end with the fencing as its cause")
		}
	})
}
