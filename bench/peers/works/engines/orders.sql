CREATE TABLE orders (`at` TIMESTAMP_LTZ(3), status STRING, customer ROW<country STRING>, coupon STRING,
  items ARRAY<ROW<qty BIGINT, price DECIMAL(10, 2)>>, WATERMARK FOR `at` AS `at` - INTERVAL '1' SECOND)
WITH (${order}, 'json.timestamp-format.standard' = 'ISO-8601');

CREATE VIEW amounts AS
SELECT `at`, o.customer.country AS country, coupon, qty * price AS amount
FROM orders o CROSS JOIN UNNEST(items) AS item (qty, price)
WHERE status = 'paid';

CREATE TABLE results WITH (${results}) AS
SELECT country, window_start, window_end, COUNT(coupon) AS discounted, SUM(amount) AS revenue
FROM TABLE(TUMBLE(TABLE amounts, DESCRIPTOR(`at`), INTERVAL '10' SECOND))
GROUP BY country, window_start, window_end;
