package clusterapi

import (
	"strings"
	"testing"
	"time"
)

func TestBackupProblems(t *testing.T) {
	at := time.Date(2026, 3, 2, 9, 14, 7, 0, time.UTC)
	for _, c := range []struct {
		backup Backup
		want   string
	}{
		{Backup{Time: at, AgeMs: 2900, IntervalMs: 1000, Failure: &BackupFault{Text: "refused"}}, ""},
		{Backup{Time: at, AgeMs: 9000}, ""},
		{Backup{Time: at, AgeMs: 3100, IntervalMs: 1000, Failure: &BackupFault{Text: "refused"}}, "the newest backup is from 2026-03-02 09:14:07 UTC: refused"},
		{Backup{AgeMs: 3100, IntervalMs: 1000}, "there is no backup yet: the next is still being uploaded"},
		{Backup{AgeMs: 3100, IntervalMs: 1000, Failure: &BackupFault{"hidden", "hidden/0"}}, "there is no backup yet: a topic that you may not describe"},
		{Backup{Faults: []BackupFault{{"hidden", "hidden/0"}}}, "a topic that you may not describe"},
	} {
		c.backup.Restrict(func(string) bool { return false })
		s := Status{Backup: &c.backup}
		if got := strings.Join(s.Problems(), "\n"); !strings.HasPrefix(got, c.want) || c.want == "" && got != "" || s.Obstacles() != nil {
			t.Errorf("%+v: %q, want %q", c.backup, got, c.want)
		}
	}
}
