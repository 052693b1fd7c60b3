package log

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/txn"
)

// TransactionOptions configures the transaction coordinator. The zero value means the
// defaults. DescribeConfigs shows the effective values under Kafka's names.
type TransactionOptions struct {
	// MaxTimeout bounds a producer's transaction timeout (transaction.max.timeout.ms); a
	// longer one gets INVALID_TRANSACTION_TIMEOUT. 0 means 15 min.
	MaxTimeout time.Duration
	// Expiry is how long an unused transactional id is kept
	// (transactional.id.expiration.ms); 0 means 7 days.
	Expiry time.Duration
}

func (t *TransactionOptions) check() error {
	if t.MaxTimeout < 0 || t.Expiry < 0 {
		return fmt.Errorf("Transactions.MaxTimeout is %v, Expiry %v: neither can be negative", t.MaxTimeout, t.Expiry)
	}
	return nil
}

func (t *TransactionOptions) config() txn.Config {
	return txn.Config{MaxTimeout: t.MaxTimeout, Expiry: t.Expiry}
}
