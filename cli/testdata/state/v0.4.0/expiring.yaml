# Groups by a truncated time under expire, and decimals in keys and sums.
pipeline: expiring
options: {state_partitions: 2}
sources:
  sales:
    topic: sales
    schema: {price: decimal(2), amount: decimal(8), at: timestamp}
    event_time: {field: at, out_of_order: 1h}
  orders:
    topic: orders
    schema: {price: decimal(2), amount: decimal(8), at: timestamp}
    event_time: at
operators:
  days:
    sql:
      query: SELECT date_trunc('day', at) AS day, sum(amount) AS amount FROM sales GROUP BY 1
      expire: 3d
  corrected_days:
    sql: SELECT date_trunc('day', at) AS day, sum(amount) AS amount FROM orders GROUP BY 1
  prices: {from: orders, aggregate: {by: [price], compute: {amount: sum(amount), mean: avg(price), most: max(amount)}}}
  windows: {from: orders, aggregate: {by: [price], window: {tumbling: 1d}, compute: {amount: sum(amount)}}}
  latest: {from: orders, table: {key: price}}
sinks:
  days: {from: days, topic: days}
  corrected_days: {from: corrected_days, topic: corrected-days}
  prices: {from: prices, topic: prices}
  windows: {from: windows, topic: windows}
  latest: {from: latest, topic: latest}
