package memory

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestDivide(t *testing.T) {
	full := claim{most: 1000, used: 200, share: 400}
	idle := claim{most: 1000, used: 200, share: 400, idle: true}
	for _, c := range []struct {
		name   string
		size   int64
		claims []claim
		want   []int64
	}{
		{"there is enough", 3000, []claim{full, {most: 10, used: 500, share: 10}}, []int64{1000, 10}},
		{"equals get the same", 800, []claim{full, full}, []int64{400, 400}},
		{"a small one leaves its part", 800, []claim{full, {most: 1000, used: 1, share: 400}}, []int64{700, 100}},
		{"an idle one yields", 800, []claim{full, idle}, []int64{700, 100}},
		{"an idle one keeps what nobody needs", 800, []claim{{most: 1000, used: 1, share: 400}, idle}, []int64{250, 550}},
		{"what cannot be evicted counts", 800, []claim{full, {most: 1000, used: 300, share: 100, idle: true}}, []int64{500, 100}},
	} {
		if got := divide(c.size, c.claims); !slices.Equal(got, c.want) {
			t.Errorf("%s: the shares are %v, want %v", c.name, got, c.want)
		}
	}
}

func TestDivideKeepsInvariants(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		size, claims := 1+rng.Int64N(1e6), make([]claim, rng.IntN(30))
		for i := range claims {
			claims[i] = claim{most: 1 + rng.Int64N(size), used: rng.Int64N(size), share: rng.Int64N(size), idle: rng.IntN(2) == 0}
		}
		var sum int64
		for i, share := range divide(size, claims) {
			if sum += share; share > claims[i].most || share < min(claims[i].most, size/int64(4*len(claims))) || sum > size {
				t.Fatalf("of %d bytes, claim %d of %+v gets %d, and those up to it %d", size, i, claims, share, sum)
			}
		}
	}
}

func TestPoolFollowsMembers(t *testing.T) {
	p := NewPool(100 << 20)
	a, b := p.Join(1<<30), p.Join(1<<30)
	defer a.Leave()
	if _, share := a.Budget.MemoryBytes(); share != 50<<20 {
		t.Errorf("one of two has %d MiB", share>>20)
	}
	b.Leave()
	if _, share := a.Budget.MemoryBytes(); share != 100<<20 {
		t.Errorf("the only one has %d MiB", share>>20)
	}
}

func TestJoinDefault(t *testing.T) {
	const fixed = 256 << 20
	machine := min(DefaultSize(), maxDefault)
	if DefaultSize() == Unlimited {
		machine = fixed
	}
	for size, want := range map[int64]int64{64 << 20: 64 << 20, 6 << 30: 6 << 30, 1 << 40: maxDefault, Unlimited: machine} {
		m := NewPool(size).JoinDefault(fixed)
		if _, share := m.Budget.MemoryBytes(); share != want {
			t.Errorf("in a pool of %d MiB the share is %d MiB, want %d", size>>20, share>>20, want>>20)
		}
		m.Leave()
	}
}
