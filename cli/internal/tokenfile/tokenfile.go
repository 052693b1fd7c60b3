// Package tokenfile reads the file of tokens with which applications read a pipeline's tables. It
// has one token per line, so that a new token can be added before the old one is removed. Blank
// lines and lines that begin with # are ignored. No error quotes the file's content.
package tokenfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/text/bom"
)

const (
	// minLength puts a random token beyond guessing, which the console does not throttle.
	minLength = 16
	// maxLength fits the header limits of common proxies.
	maxLength    = 1024
	maxFileBytes = 64 << 10

	advice = "create a token with: openssl rand -hex 32"
)

// Read returns the tokens in a file, at least one.
func Read(path string) ([]string, error) {
	tokens, err := renew.New(path, nil, func(in *renew.Inputs) ([]string, error) { return Load(in, path) })
	return tokens.Get(), err
}

// Load is Read as a part of a renew.Value.
func Load(in *renew.Inputs, path string) ([]string, error) {
	text, err := in.File(path, maxFileBytes)
	if err != nil {
		return nil, err
	}
	tokens, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return tokens, nil
}

func parse(text []byte) (tokens []string, err error) {
	switch {
	case len(text) > maxFileBytes:
		return nil, fmt.Errorf("the file exceeds %d KiB; it must hold only tokens, one per line", maxFileBytes>>10)
	case bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New("the file is UTF-16 or binary; save it as UTF-8")
	}
	for i, line := range strings.Split(string(bom.Trim(text)), "\n") {
		token := strings.TrimSpace(line)
		switch {
		case token == "" || token[0] == '#':
			continue
		case strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '\'' }):
			return nil, fmt.Errorf("line %d has a space, a quote or a character that is not printable ASCII; a line must hold only the token", i+1)
		case len(token) < minLength || len(token) > maxLength:
			return nil, fmt.Errorf("line %d: a token must have %d to %d characters; %s", i+1, minLength, maxLength, advice)
		}
		tokens = append(tokens, token)
	}
	if len(tokens) == 0 {
		return nil, errors.New("the file has no token; " + advice)
	}
	return tokens, nil
}
