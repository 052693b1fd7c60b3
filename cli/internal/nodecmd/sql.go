package nodecmd

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"syscall"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/storage/errno"
)

func (f *adminFlags) servesSQL() bool { return f.sqlListen != "" && f.sqlListen != "none" }

// checkSQL rejects a --sql-listen that no client could use.
func (f *adminFlags) checkSQL() error {
	if !f.servesSQL() {
		return nil
	}
	host, _, err := net.SplitHostPort(f.sqlListen)
	switch {
	case err != nil:
		return term.Usagef("--sql-listen %q is not HOST:PORT or none; write for instance 127.0.0.1:5433", f.sqlListen)
	case f.listen == "none":
		return term.Usagef("--sql-listen belongs to the console, which --admin-listen none turns off: give an address")
	case f.queries.slots == 0:
		return term.Usagef("--sql-listen needs queries, which --query-slots 0 turns off: allow at least one")
	case f.build.Embedded:
		return term.Usagef("--sql-listen needs queries, which are off because this program does not pass its own arguments to Millrace: call millrace.Main")
	case !httpguard.Local(host) && f.pair.Cert == "":
		return term.Usagef("--sql-listen %s: other machines can reach this address, so it needs TLS: add --admin-tls-cert and --admin-tls-key, or use 127.0.0.1", f.sqlListen)
	}
	return nil
}

// bindSQL returns nil without --sql-listen.
func (f *adminFlags) bindSQL() (net.Listener, error) {
	if !f.servesSQL() {
		return nil, nil
	}
	l, err := net.Listen("tcp", f.sqlListen)
	switch {
	case errno.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("%s is in use: choose another address with --sql-listen HOST:PORT", f.sqlListen)
	case err != nil:
		return nil, fmt.Errorf("--sql-listen: %w", err)
	}
	return l, nil
}

// serveSQL lets the console serve PostgreSQL's clients until it closes.
func (a *Admin) serveSQL(logger *slog.Logger) {
	if a.sqlListener == nil {
		return
	}
	var config *tls.Config
	if a.certificates != nil {
		config = reloading(a.certificates)
	}
	a.servingSQL.Go(func() {
		if err := a.console.ServeSQL(a.sqlListener, config); err != nil {
			logger.Error("the server for PostgreSQL clients stopped", "address", a.sqlListener.Addr().String(), "error", err)
		}
	})
}

// exposesSQL reports whether other machines can reach --sql-listen.
func (a *Admin) exposesSQL() bool {
	return a.sqlListener != nil && !a.sqlListener.Addr().(*net.TCPAddr).IP.IsLoopback()
}
