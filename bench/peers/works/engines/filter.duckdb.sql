SELECT auction, channel, price * 0.908e0 AS euro
FROM read_ndjson($events, columns = {auction: 'BIGINT', price: 'BIGINT', channel: 'VARCHAR'})
WHERE euro > 10000 AND channel = 'apple'
