package statuslog

import (
	"context"
	"time"

	"github.com/millrace/millrace/log/client"
)

// replayKey wakes the workers for dead letters that wait, so that they need not poll for them.
const replayKey = "replay"

// AskForReplay makes the running workers look for dead letters to replay.
func (t *Topic) AskForReplay(ctx context.Context, c *client.Client) error {
	if err := t.Create(ctx, c); err != nil {
		return err
	}
	return t.Write(ctx, c, Entry{replayKey, Order{On: true, At: time.Now()}})
}

// ReplayAsked returns a number that changes whenever an AskForReplay has been read. It is 0 before the first.
func (t *Topic) ReplayAsked() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.board.replay
}
