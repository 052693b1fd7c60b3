WITH panes AS (
  SELECT auction, dateTime // 2000 * 2000 AS pane, count(*) AS n
  FROM read_ndjson($events, columns = {auction: 'BIGINT', dateTime: 'BIGINT'})
  GROUP BY ALL)
SELECT auction, pane - 2000 * hop AS window_start, window_start + 10000 AS window_end, sum(n)::BIGINT AS bids
FROM panes, range(5) AS hops(hop)
GROUP BY auction, window_start
