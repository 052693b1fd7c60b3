package relay

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
)

func TestStoresAllInOrderBeforeTheError(t *testing.T) {
	const total = 3 * maxMessages
	read, stored := 0, 0
	err := Run(t.Context(), func() (int, int, error) {
		if read++; read > total {
			return 0, 0, io.EOF
		}
		return read, 1, nil
	}, func() {}, func(batch []int) error {
		for _, n := range batch {
			if stored++; n != stored || len(batch) > maxMessages {
				t.Fatalf("message %d is %d, in a batch of %d", stored, n, len(batch))
			}
		}
		return nil
	})
	if err != io.EOF || stored != total {
		t.Fatalf("stored %d of %d: %v", stored, total, err)
	}
}

func TestReadingPausesWhileStoreWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read, full := 0, errors.New("full")
		err := Run(t.Context(), func() (int, int, error) {
			read++
			return 0, maxBytes / 4, nil
		}, func() {}, func([]int) error {
			synctest.Wait()
			return full
		})
		if err != full || read > 8 {
			t.Fatalf("read %d quarters of a batch: %v", read, err)
		}
	})
}

func TestEndedContextInterruptsTheRead(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	interrupted := make(chan struct{})
	err := Run(ctx, func() (int, int, error) {
		cancel()
		<-interrupted
		return 0, 0, io.ErrClosedPipe
	}, func() { close(interrupted) }, nil)
	if err != io.ErrClosedPipe {
		t.Fatal(err)
	}
}
