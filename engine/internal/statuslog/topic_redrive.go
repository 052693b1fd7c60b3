package statuslog

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// redriveKey wakes the workers for dead letters that wait, so that they need not poll for them.
const redriveKey = "replay"

// AskForRedrive makes the running workers look for dead letters to redrive.
func (t *Topic) AskForRedrive(ctx context.Context, c *client.Client) error {
	if err := t.Create(ctx, c); err != nil {
		return err
	}
	return t.Write(ctx, c, Entry{redriveKey, Order{On: true, At: time.Now()}})
}

// RedriveAsked returns a number that changes whenever an AskForRedrive has been read. It is 0 before the first.
func (t *Topic) RedriveAsked() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.board.redrive
}
