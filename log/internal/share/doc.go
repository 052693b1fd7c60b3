// Package share is the side of share groups (KIP-932) that runs on a partition's leader: it hands
// records to the members of a group, locks them, and takes their acknowledgements.
//
// A machine holds the rules for one group in one partition, without I/O or a clock. A partition
// runs it against a Store. A Manager keeps a node's partitions and Sessions, and a Session
// reaches each partition through a Handle.
//
// The package reads no log and knows no membership; docs/internals/share-groups.md has the whole picture.
//
// # Locks
//
// Session.mu comes before Manager.mu, which comes before partition.mu. None is held across I/O.
package share
