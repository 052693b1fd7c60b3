package connectors

import "github.com/millrace/millrace/internal/contract/connectorenv"

// Lose reports rows that are gone for good, or with rows 0 an unknown number of them. The run's output, the
// pipeline's status and the console name the loss, and add up those of one kind, which is a fixed name such as
// "file_gone". text says what has happened, where, and what to do. Any goroutine can call it.
func (e Env) Lose(kind string, rows int64, text string) {
	if losses, ok := Service[connectorenv.Losses](e); ok {
		losses.Lose(kind, rows, text)
	} else if e.Logger != nil {
		e.Logger.Warn("rows are lost: " + text)
	}
}
