// Package nexmark runs the Nexmark pipelines of bench/peers on seeded events, kills them halfway, and compares
// their results with DuckDB's answers to queries.sql.
package nexmark
