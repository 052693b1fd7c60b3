// Package credentials provides the SASL mechanisms whose credentials expire: OAUTHBEARER and
// AWS_MSK_IAM. It takes them only from where the user says: a file, a token endpoint, the
// environment, a command or a role. Only for a role does it ask a cloud's metadata service.
package credentials

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"sync"
	"time"
)

// The names of the mechanisms.
const (
	OAuthBearer = "OAUTHBEARER"
	AWSIAM      = "AWS_MSK_IAM"
)

const (
	// fetchTimeout bounds a command or a request for a token.
	fetchTimeout = 30 * time.Second
	// reuseFor is how long a command's output serves new connections, which come in bursts.
	reuseFor = 10 * time.Second
)

// command runs a shell command that prints credentials. It is safe for concurrent use.
type command struct {
	line string

	mu     sync.Mutex // held while the command runs, so that it runs once for all who wait
	output []byte
	ranAt  time.Time
}

// run returns the command's standard output, which no error quotes.
func (c *command) run(ctx context.Context) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.ranAt) < reuseFor {
		return c.output, nil
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", c.line)
	if runtime.GOOS == "windows" {
		cmd = exec.CommandContext(ctx, "cmd", "/C", c.line)
	}
	var stderr bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &stderr, time.Second
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("--credentials-command failed (%v): %.500s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	c.output, c.ranAt = output, time.Now()
	return output, nil
}
