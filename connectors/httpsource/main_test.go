package httpsource

import (
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	backoff.First = 10 * time.Millisecond // many tests fail several requests in a row
	m.Run()
}
