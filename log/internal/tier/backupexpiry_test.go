package tier

import "testing"

func TestExpiredBackups(t *testing.T) {
	const nowMs, retentionMs = 100, 50
	for name, c := range map[string]struct {
		names     []BackupName
		committed int64
		expired   int
	}{
		"by age":                      {[]BackupName{{1, 10}, {2, 60}, {3, 70}}, 3, 1},
		"the newest stays":            {[]BackupName{{1, 10}, {2, 20}, {2, 21}}, 3, 1},
		"the last committed stays":    {[]BackupName{{1, 10}, {2, 20}, {3, 30}}, 2, 1},
		"after a clock that was fast": {[]BackupName{{1, 999}, {2, 20}, {3, 999}, {4, 90}}, 4, 2},
		"after a clock that was slow": {[]BackupName{{1, 80}, {2, 1}, {3, 90}}, 3, 0},
	} {
		if got := expiredBackups(c.names, c.committed, nowMs, retentionMs); len(got) != c.expired {
			t.Errorf("%s: %v have expired", name, got)
		}
	}
}
