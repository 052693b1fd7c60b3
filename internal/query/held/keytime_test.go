package held

import "testing"

func TestKeyTime(t *testing.T) {
	for _, c := range []struct {
		key     string
		earlier int
		want    int64 // 0 for none
	}{
		{`[7,"2026-01-02T03:04:05.678Z"]`, 0, 20260102030405},
		{`"2026-01-02T03:04:05Z"`, 0, 20260102030405},
		{`2026-01-02`, 0, 20260102000000},
		{`["2026-01-02",7]`, 0, 20260102000000},
		{`["1999-12-31",-5,"a-b","2026-01-02T03:00:00Z"]`, 1, 20260102030000},
		{`["123e4567-e89b-12d3-a456-426614174000","2026-01-02"]`, 0, 20260102000000},
		{`["2026-01-02"]`, 1, 0},
		{`["2026-01-02"]`, -1, 0},
		{`[7,null]`, 0, 0},
		{`2026-01-`, 0, 0},
		{``, 0, 0},
	} {
		if got, found := keyTime([]byte(c.key), c.earlier); got != c.want || found != (c.want != 0) {
			t.Errorf("%s after %d times: got %d, %v", c.key, c.earlier, got, found)
		}
	}
}
