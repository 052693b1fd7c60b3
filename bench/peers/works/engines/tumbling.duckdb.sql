SELECT auction, dateTime // 10000 * 10000 AS window_start, window_start + 10000 AS window_end, count(*) AS bids, sum(price)::BIGINT AS total
FROM read_ndjson($events, columns = {auction: 'BIGINT', price: 'BIGINT', dateTime: 'BIGINT'})
GROUP BY auction, window_start
