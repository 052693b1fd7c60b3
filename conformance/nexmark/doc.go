// Package nexmark runs the Nexmark pipelines of bench/peers on seeded events, kills them halfway, and compares
// their results with DuckDB's answers to queries.sql. It does the same with their twins in SQL.
package nexmark
