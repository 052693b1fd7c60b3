// Package recovery restores clusters from MinIO with the real program: in a drill with read-only
// credentials, onto three nodes, and with a pipeline that was imported from Apache Kafka. It also queries a
// dashboard whose topics were imported and are only in the tier.
package recovery
