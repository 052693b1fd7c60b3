package monitor

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/contract/connector"
)

// openTransactions returns the open transactions that the lag meters have found; see WatermarkStatus.Transactions.
func (p *Progress) openTransactions() map[string]connector.OpenTransaction {
	var found WatermarkStatus
	for n, m := range p.meters {
		if t := m.OpenTransaction(); !t.Since.IsZero() {
			found.addTransaction(n.Name, t)
		}
	}
	return found.Transactions
}

// addTransaction records an open transaction that blocks a source. If the source already has one, the older transaction
// is kept.
func (f *WatermarkStatus) addTransaction(source string, t connector.OpenTransaction) {
	if f.Transactions == nil {
		f.Transactions = map[string]connector.OpenTransaction{}
	}
	if o, known := f.Transactions[source]; !known || t.Since.Before(o.Since) {
		f.Transactions[source] = t
	}
}

// transactionDelay returns the delay of a source whose records wait behind the open transaction t. Delay.Operator is
// unset.
func transactionDelay(source string, t connector.OpenTransaction, now time.Time) Delay {
	partition := fmt.Sprintf("%s/%d", t.Topic, t.Partition)
	return Delay{
		Source: source, Partition: partition, Cause: "transaction", For: now.Sub(t.Since),
		Reason: fmt.Sprintf("an open transaction in partition %s of source %s", partition, source),
		Fix: fmt.Sprintf("`millrace txn producers %s:%d --open` shows its ID; if that producer hangs, restart it, "+
			"or discard the transaction's own records with `millrace txn abort ID`", t.Topic, t.Partition),
	}
}
