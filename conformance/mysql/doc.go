// Package mysql tests the source mysql against MariaDB and MySQL. Most tests drive its reader in their own
// process, where they decide when it is interrupted; the others run workers.
package mysql
