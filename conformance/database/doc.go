// Package database tests the copy of a whole database: the built program runs between real servers. The tests read
// source and target through the servers' drivers, and compare them without any code of Millrace.
package database
