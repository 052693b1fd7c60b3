package log

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/producertest"
)

func TestOwnProducerOnACluster(t *testing.T) {
	t.Parallel()
	producertest.Run(t, newCluster(t, 3).addrs())
}
