package capture

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausedSnapshotWaitsForThePipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := NewReader(nil, nil, Progress{})
		if err != nil {
			t.Fatal(err)
		}
		var lasted []time.Duration
		r.Start(t.Context(), func(ctx context.Context) error {
			began := time.Now()
			err := r.Send(ctx, Progress{Resumable: len(lasted) < 2})
			lasted = append(lasted, time.Since(began))
			return err
		})
		for range 2 {
			time.Sleep(time.Hour)
			if _, err := r.Read(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Hour)
		_ = r.Close()
		if want := []time.Duration{firstPauseLimit, 2 * firstPauseLimit, time.Hour}; !slices.Equal(lasted, want) {
			t.Errorf("the sessions lasted %v, want %v", lasted, want)
		}
	})
}
