package txn

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/log/internal/coord"
)

// Config configures transactions. Zero fields take Kafka's defaults, except where noted.
type Config struct {
	// MaxTimeout bounds the transaction timeout a producer may ask for
	// (transaction.max.timeout.ms); 0 means 15 min.
	MaxTimeout time.Duration
	// Expiry is how long an idle transactional ID is remembered
	// (transactional.id.expiration.ms); 0 means 7 days.
	Expiry time.Duration
	// Clock holds expiry back while the time of day is in doubt; nil never does.
	Clock coord.Clock
	// Park is how long a request waits for the previous transaction to complete before it
	// fails with CONCURRENT_TRANSACTIONS; 0 means 2 s, negative disables waiting. Kafka does
	// not wait, but the next transaction usually starts while markers are being written, and
	// a client's backoff takes longer than they do.
	Park time.Duration
	// RetryMin and RetryMax bound the backoff between marker retries; 0 means 20 ms and 250 ms.
	RetryMin, RetryMax time.Duration
}

// maxParked bounds the requests that wait for one transaction.
const maxParked = 64

// WithDefaults returns c with zero fields set to their defaults.
func (c Config) WithDefaults() Config {
	c.MaxTimeout = cmp.Or(c.MaxTimeout, 15*time.Minute)
	c.Expiry = cmp.Or(c.Expiry, 7*24*time.Hour)
	c.Park = cmp.Or(c.Park, 2*time.Second)
	c.RetryMin = cmp.Or(c.RetryMin, 20*time.Millisecond)
	c.RetryMax = cmp.Or(c.RetryMax, 250*time.Millisecond)
	return c
}
