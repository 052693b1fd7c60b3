package nodecmd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
)

const (
	readyTimeout = 5 * time.Second
	// maxReasonBytes bounds what is shown of an answer: the address may belong to any other server.
	maxReasonBytes = 2 << 10
)

// Ready returns the command ready.
func Ready() *cobra.Command {
	var caFile string
	c := &cobra.Command{
		Use:   "ready URL",
		Short: "Check whether one node or worker is ready",
		Long: `Ask /readyz of the process whose --admin-listen is at URL. The exit status is 0 if it is ready,
and 1 if it is not or does not answer within 5 seconds. This is the health check for a container,
whose image has no other program. For a whole cluster, use millrace cluster wait.`,
		Example: "  millrace ready http://127.0.0.1:9644",
		Args:    term.ExactArgs("a URL"),
		RunE: func(c *cobra.Command, args []string) error {
			u, err := url.Parse(args[0])
			if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" {
				return term.Usagef("write the URL as http://HOST:PORT or https://HOST:PORT, without a user or a path")
			}
			roots, err := loadRoots(caFile)
			if err != nil {
				return term.Usagef("--tls-ca: %w", err)
			}
			if err := askReady(c.Context(), u, roots); err != nil {
				return fmt.Errorf("%s is not ready: %w", u.Host, err)
			}
			_, err = fmt.Fprintln(c.OutOrStdout(), "ready")
			return err
		},
	}
	c.Flags().StringVar(&caFile, "tls-ca", "", "PEM file with the CAs for the certificate of an https URL (default: the system's)")
	return c
}

// loadRoots returns nil, which stands for the system's CAs, if path is empty.
func loadRoots(path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s holds no PEM certificate", path)
	}
	return roots, nil
}

// askReady returns why the process is not ready. It ignores proxies and redirects, which would answer for another one.
func askReady(ctx context.Context, u *url.URL, roots *x509.CertPool) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.Scheme+"://"+u.Host+"/readyz", nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}).RoundTrip(req)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %v", readyTimeout)
	} else if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	reasons, _ := io.ReadAll(io.LimitReader(resp.Body, maxReasonBytes)) // the status is reason enough
	return fmt.Errorf("%s: %s", resp.Status, strings.ReplaceAll(strings.TrimSpace(string(reasons)), "\n", "; "))
}
