package stopwatch

import (
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

func wantTotal(t *testing.T, a *Account, want Times, tasks int) {
	t.Helper()
	if got, running := a.Total(); got != want || running != tasks {
		t.Errorf("idle, busy, blocked = %v in %d tasks, want %v in %d", got, running, want, tasks)
	}
}

func TestACallIsChargedToTheCalleeWhileItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var task Task
		var head, sink Account
		task.Timer(&head)
		timer := task.Timer(&sink)
		time.Sleep(1 * ms)
		task.Set(Busy)
		time.Sleep(2 * ms)
		caller := timer.Enter()
		time.Sleep(time.Hour)
		wantTotal(t, &head, Times{1 * ms, 2 * ms, time.Hour}, 1)
		wantTotal(t, &sink, Times{3 * ms, time.Hour, 0}, 1)
		caller.Resume()
		time.Sleep(4 * ms)
		wantTotal(t, &head, Times{1 * ms, 6 * ms, time.Hour}, 1)
		wantTotal(t, &sink, Times{7 * ms, time.Hour, 0}, 1)
	})
}

func TestAReadIsIdleWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var task Task
		var source Account
		task.Timer(&source)
		task.Set(Reading)
		time.Sleep(10 * ms)
		wantTotal(t, &source, Times{}, 1)
		task.EndRead(7 * ms)
		wantTotal(t, &source, Times{7 * ms, 3 * ms}, 1)

		task.Set(Reading)
		time.Sleep(time.Hour + readGrace)
		wantTotal(t, &source, Times{time.Hour + 7*ms, 3 * ms}, 1)
		task.EndRead(0) // cannot take back what was reported
		wantTotal(t, &source, Times{time.Hour + 7*ms, readGrace + 3*ms}, 1)
	})
}

func TestAnAccountOutlivesItsTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Account
		new(Task).Timer(&a)
		new(Task).Timer(&a)
		time.Sleep(ms)
		a.Stop()
		time.Sleep(time.Hour)
		wantTotal(t, &a, Times{Idle: 2 * ms}, 0)
		new(Task).Timer(&a)
		time.Sleep(ms)
		wantTotal(t, &a, Times{Idle: 3 * ms}, 1)
	})
}
