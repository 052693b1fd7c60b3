SELECT bidder, dateTime // 100000 * 100000 AS window_start, window_start + 100000 AS window_end, count(*) AS bids, sum(price)::BIGINT AS total
FROM read_ndjson($events, columns = {bidder: 'BIGINT', price: 'BIGINT', dateTime: 'BIGINT'})
GROUP BY bidder, window_start
