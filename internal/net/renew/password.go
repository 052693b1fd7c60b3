package renew

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"strings"
)

// maxPasswordBytes exceeds any realistic password.
const maxPasswordBytes = 4 << 10

// Password follows a file that holds a password.
func Password(path string, logger *slog.Logger) (*Value[string], error) {
	return New(path, logger, func(in *Inputs) (string, error) {
		text, err := in.File(path, maxPasswordBytes)
		if err != nil {
			return "", err
		}
		return ReadPassword(bytes.NewReader(text), path)
	})
}

// ReadPassword returns a password without the line ends after it. where names r in errors.
func ReadPassword(r io.Reader, where string) (string, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxPasswordBytes+1))
	if err != nil {
		return "", fmt.Errorf("read %s: %w", where, err)
	}
	password := strings.TrimRight(string(text), "\r\n")
	if password == "" || len(text) > maxPasswordBytes {
		return "", fmt.Errorf("%s must hold a password of 1 to %d bytes", where, maxPasswordBytes)
	}
	return password, nil
}
