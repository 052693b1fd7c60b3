package main

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacketsAreDelayedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent, began := bytes.Repeat([]byte("seven b"), 100_000), time.Now()
		r, w := io.Pipe()
		go delay(w, bytes.NewReader(sent))
		got, err := io.ReadAll(r)
		if took := time.Since(began); err != nil || !bytes.Equal(got, sent) || took != roundTrip/2 {
			t.Errorf("got %d of %d bytes after %v: %v", len(got), len(sent), took, err)
		}
	})
}
