WITH lines AS (
  SELECT epoch_ms("at") AS ms, customer.country AS country, coupon, unnest(items) AS item
  FROM read_ndjson($events, columns = {"at": 'TIMESTAMP', status: 'VARCHAR', customer: 'STRUCT(country VARCHAR)',
    coupon: 'VARCHAR', items: 'STRUCT(qty INTEGER, price DECIMAL(8, 2))[]'})
  WHERE status = 'paid')
SELECT country, ms // 10000 * 10000 AS window_start, window_start + 10000 AS window_end,
  count(coupon) AS discounted, sum(item.qty * item.price) AS revenue
FROM lines
GROUP BY country, window_start
