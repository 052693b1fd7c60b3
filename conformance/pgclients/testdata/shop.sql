-- The sinks of shop.yaml, after things.jsonl and the sales of shop_test.go.
CREATE USER reader;
CREATE DATABASE shop OWNER reader;
\connect shop reader
DROP SCHEMA public;
CREATE SCHEMA shop;
SET search_path = shop;

CREATE TABLE things (
  id bigint NOT NULL, name text, ok boolean, n bigint, ratio double precision, price numeric(18,2), raw bytea, day date,
  at timestamptz, doc jsonb, tags text[], sizes bigint[], owner jsonb, parts jsonb
);
INSERT INTO things VALUES
  (1, 'plain', true, 42, 1.5, 12.30, '\x00ff10', '2026-01-31', '2026-01-31 10:00Z', '{"a": [1, 2], "b": "x"}',
   '{a,b}', '{1,2,3}', '{"name": "Ann", "age": 30}', '[{"qty": 2, "sku": "x"}]'),
  (2, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
  (3, '', false, -9223372036854775808, -1e-7, -0.05, '', '0001-01-01', '1969-12-31 23:59:59.999999Z', '[]',
   '{}', '{}', '{"name": "", "age": null}', '[]'),
  (4, E'Zoë 🌊 "q" \\ \t', true, 9223372036854775807, 1e300, 9999999999999999.99, '\x5c27', '9999-12-31', '2026-07-01 12:34:56.789Z', '"text"',
   ARRAY['', NULL, 'NULL', 'a,b', '{"\}', ' é '], '{NULL,-1}', '{"name": null, "age": 7}', '[{"qty": 1, "sku": "é"}, {"qty": 0, "sku": ""}]'),
  (5, '''; DROP TABLE things; -- $1', false, 0, 0.1, 10000, '\x00', '2000-01-01', '2026-10-25 01:30Z', '1.25',
   '{b}', '{0}', '{"name": "Bo", "age": 0}', NULL);

CREATE TABLE sales (id bigint NOT NULL, city text NOT NULL, amount numeric(18,2) NOT NULL, at timestamptz NOT NULL);
INSERT INTO sales
SELECT i, (ARRAY['Lima', 'Oslo', 'Pune'])[i % 3 + 1], i / 4.0, to_timestamp(1767225600 + 3600 * i) FROM generate_series(1, 1000) i;

CREATE TABLE totals (city text NOT NULL, orders bigint NOT NULL, revenue numeric(18,2) NOT NULL);
INSERT INTO totals SELECT city, count(*), sum(amount) FROM sales GROUP BY city;

ALTER DATABASE shop SET search_path = shop;
ALTER DATABASE shop SET timezone = 'Europe/Berlin';
ALTER DATABASE shop SET default_transaction_read_only = on;
