// Package postgres tests the source postgres against real servers. Most tests drive its reader in their own
// process, where they decide when it is interrupted; the others run workers.
package postgres
