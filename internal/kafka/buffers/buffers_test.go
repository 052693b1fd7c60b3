package buffers

import "testing"

func TestEverySizeHasAPool(t *testing.T) {
	for n := MinPooled; n <= MaxPooled; n *= 2 {
		for _, n := range []int{n, min(n+1, MaxPooled)} {
			if size, pool := sizeClass(n); size < n || size > n+n/4 || pool >= len(pools) {
				t.Errorf("%d bytes get %d from pool %d of %d", n, size, pool, len(pools))
			}
		}
	}
}
