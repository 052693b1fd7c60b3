package log

import "github.com/millrace/millrace/log/internal/storage"

// budgetOpenFiles divides the open file limit so that connections cannot starve storage: at
// most half for connections, a quarter for active segments and an eighth for segments being
// read. The rest is for metadata, the journal and other code in the process.
func budgetOpenFiles(limit int, o *Options, disk *storage.Options) {
	disk.MaxOpenWriters = max(min(4096, limit/4), 1)
	disk.MaxOpenSegments = max(min(256, limit/8), 1)
	most := max(limit/2, 1)
	if o.MaxConnections <= most {
		return
	}
	o.Logger.Warn("the open file limit is too low for max_connections, so fewer are served; raise it (ulimit -n, LimitNOFILE)",
		"max_open_files", limit, "max_connections", o.MaxConnections, "served", most)
	o.MaxConnections = most
	o.MaxConnectionsPerAddress = min(o.MaxConnectionsPerAddress, most)
	o.MaxConnectionsUnauthenticated = min(o.MaxConnectionsUnauthenticated, max(most/2, 1))
}
