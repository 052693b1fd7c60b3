package cli

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// consent asks before a command does something costly or irreversible.
type consent struct{ given bool }

// flag adds --yes.
func (q *consent) flag(c *cobra.Command) {
	c.Flags().BoolVarP(&q.given, "yes", "y", false, "do not ask for confirmation")
}

// confirm returns nil if the user answers yes.
func (q *consent) confirm(c *cobra.Command, question string) error {
	return q.expect(c, question+" [y/N]", "y", "yes")
}

// expect prompts on standard error, and returns nil if the user types an accepted answer.
func (q *consent) expect(c *cobra.Command, prompt string, accepted ...string) error {
	if q.given {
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
			return usagef("no answer, so nothing was changed: pass --yes to confirm without a terminal")
		}
		if slices.ContainsFunc(accepted, func(a string) bool { return strings.EqualFold(a, answer) }) {
			return nil
		}
	case <-c.Context().Done():
	}
	return usagef("not confirmed, so nothing was changed")
}
