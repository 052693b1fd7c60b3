# Queries, whose parts must keep their names and their state. The release was killed in the middle of its input.
# The column `added` came after the first third of that input had been deleted.
pipeline: sql
options: {state_partitions: 2, checkpoint: 10m}
sources:
  views:
    topic: views
    schema: {user: string, page: int64, at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: never}
  orders: {topic: orders, schema: {user: string, item: int64}}
  refunds: {topic: refunds, schema: {item: int64, amount: int64}, table: {key: item}}
  users: {topic: users, schema: {user: string, plan: string}, table: {key: user}}
operators:
  edited: {sql: "SELECT item, count(*) AS n, sum(item) AS added FROM orders GROUP BY item"}
  reach: {sql: "SELECT user, count(*) AS n, count(DISTINCT page) AS pages, max(at) AS seen, percentile_cont(0.5) WITHIN GROUP (ORDER BY page) AS middle FROM views GROUP BY user"}
  narrowed: {sql: "SELECT plan, sum(pages) AS pages FROM reach LEFT JOIN users USING (user) GROUP BY plan"}
  shares: {sql: "SELECT item, rank() OVER (ORDER BY amount DESC) AS place, sum(amount) OVER () AS total FROM refunds"}
  numbered: {from: orders, over: {by: user, order: item desc, compute: {so_far: sum(item), place: row_number()}}}
  kept:
    sql:
      query: SELECT user, item FROM orders o WHERE NOT EXISTS (SELECT 1 FROM refunds r WHERE r.item = o.item)
      keep_rows: true
  best: {sql: "SELECT user, item, row_number() OVER (PARTITION BY user ORDER BY item) AS place FROM orders QUALIFY place <= 2"}
  subtotals: {sql: "SELECT user, sum(item) AS items FROM orders GROUP BY ROLLUP (user)"}
  united: {sql: "SELECT item FROM best UNION SELECT item FROM refunds"}
  hourly: {sql: "SELECT user, window_start, count(*) AS n FROM tumble(views, at, INTERVAL '1 hour') GROUP BY ALL"}
  running: {sql: "SELECT user, at, count(*) OVER (PARTITION BY user ORDER BY at) AS n FROM views WHERE page = 16"}
  recent: {sql: "SELECT user, at FROM views WHERE page = 16 AND at > now() - INTERVAL '36500 days'"}
  active: {from: reach, filter: seen > now() - duration("36500d")}
sinks:
  edited: {from: edited, topic: table.edited}
  narrowed: {from: narrowed, topic: table.narrowed}
  shares: {from: shares, topic: table.shares}
  numbered: {from: numbered, topic: table.numbered}
  kept: {from: kept, topic: table.kept}
  best: {from: best, topic: table.best}
  subtotals: {from: subtotals, topic: table.subtotals}
  united: {from: united, topic: table.united}
  hourly: {from: hourly, topic: stream.hourly}
  running: {from: running, topic: stream.running}
  recent: {from: recent, topic: table.recent}
  active: {from: active, topic: table.active}
