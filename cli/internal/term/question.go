package term

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Consent asks before a command does something costly or irreversible.
type Consent struct{ Given bool }

// AddFlag adds --yes.
func (q *Consent) AddFlag(c *cobra.Command) {
	c.Flags().BoolVarP(&q.Given, "yes", "y", false, "do not ask for confirmation")
}

// Confirm returns nil if the user answers yes.
func (q *Consent) Confirm(c *cobra.Command, question string) error {
	return q.Expect(c, question+" [y/N]", "y", "yes")
}

// Expect prompts on standard error, and returns nil if the user types an accepted answer.
func (q *Consent) Expect(c *cobra.Command, prompt string, accepted ...string) error {
	if q.Given {
		return nil
	}
	fmt.Fprint(c.ErrOrStderr(), prompt, " ")
	// A read from a terminal cannot be canceled. After Ctrl-C the process ends this goroutine.
	answers := make(chan string, 1)
	go func() {
		defer close(answers)
		if lines := bufio.NewScanner(c.InOrStdin()); lines.Scan() {
			answers <- strings.TrimSpace(lines.Text())
		}
	}()
	select {
	case answer, ok := <-answers:
		if echo, _ := c.InOrStdin().(io.Writer); !ok || !isTerminal(echo) {
			fmt.Fprintln(c.ErrOrStderr())
		}
		if !ok {
			return Usagef("no answer, so nothing was changed: pass --yes to confirm without a terminal")
		}
		if slices.ContainsFunc(accepted, func(a string) bool { return strings.EqualFold(a, answer) }) {
			return nil
		}
	case <-c.Context().Done():
	}
	return Usagef("not confirmed, so nothing was changed")
}
