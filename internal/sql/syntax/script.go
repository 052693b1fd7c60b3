package syntax

import (
	"cmp"
	"iter"
	"strconv"
)

// maxWords is more than any statement has that is not a query.
const maxWords = 256

// A Command is one statement of a client's script. It need not be a query, or valid.
type Command struct {
	Text       string
	At         int    // the rune of the script at which Text begins
	Words      []Word // its first tokens
	Parameters int    // the highest number of one
	// MayWrite is set if it has a keyword of a statement that writes.
	MayWrite bool
	// Fault, if not nil, is why Words are not all of its tokens.
	Fault *Error
}

// A Word is a token.
type Word struct {
	Span        // in the script
	Key  string // a keyword or a name in lower case, an operator or punctuation; empty for data and quoted names
	Text string // Key, or else the data or the name
	// Symbol is set for an operator, punctuation or a parameter.
	Symbol bool
}

var writingWords = wordSet("insert update delete merge into")

// Split returns the statements of a script that are not empty. After text that is no token, all the rest is one.
func Split(script string) iter.Seq[Command] {
	return func(yield func(Command) bool) {
		l := lexer{text: []rune(script), client: true}
		for l.at < len(l.text) {
			if c := l.command(); (c.Words != nil || c.Fault != nil) && !yield(c) {
				return
			}
		}
	}
}

// command reads up to a semicolon.
func (l *lexer) command() Command {
	c := Command{At: l.at}
	end := len(l.text)
	err := catch(func() {
		t := l.next()
		for ; t.kind != endToken && t.key != ";"; t = l.next() {
			c.add(t)
		}
		end = t.From
	})
	if err != nil {
		c.Fault, l.at = err, len(l.text)
	}
	c.Text = string(l.text[c.At:min(end, len(l.text))])
	return c
}

func (c *Command) add(t token) {
	if t.kind == parameterToken {
		n, _ := strconv.Atoi(t.text)
		c.Parameters = max(c.Parameters, n)
	}
	c.MayWrite = c.MayWrite || writingWords[t.key]
	switch {
	case len(c.Words) == maxWords && c.Fault == nil:
		c.Fault = Errorf(t.Span, "too-large", "the statement has more than %d words", maxWords)
	case len(c.Words) == maxWords:
	default:
		symbol := t.kind == operatorToken || t.kind == punctuationToken || t.kind == parameterToken
		c.Words = append(c.Words, Word{t.Span, t.key, cmp.Or(t.key, t.text), symbol})
	}
}
