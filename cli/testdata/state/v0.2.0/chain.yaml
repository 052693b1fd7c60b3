# The first pipeline of a chain. Its two workers were killed, and then the topic `orders` was deleted and restored.
pipeline: chain
options: {workers: 2, state_partitions: 2}
sources:
  views:
    topic: views
    schema: {user: string, page: int64, at: timestamp}
    event_time: {field: at, idle: never}
  plans:
    topic: plans
    schema: {user: string, plan: string, at: timestamp}
    event_time: {field: at, idle: never}
    table: {key: user}
  offers:
    topic: offers
    schema: {user: string, offer: string, at: timestamp}
    event_time: {field: at, idle: never}
  orders: {topic: orders, schema: {user: string, page: int64}}
operators:
  timed: {from: {left: views, right: offers}, trail: {by: user, expire: never}}
  untimed: {from: {left: orders, right: offers}, trail: {by: user, expire: never}}
  planned: {sql: "SELECT v.user, page, plan FROM views v JOIN plans FOR SYSTEM_TIME AS OF v.at AS p ON p.user = v.user"}
  figures: {sql: "SELECT user, sum(page) / 2 AS half, percentile_disc(0.5) WITHIN GROUP (ORDER BY page) AS middle FROM orders GROUP BY user"}
  once:
    sql:
      query: SELECT user, page FROM views QUALIFY row_number() OVER (PARTITION BY user, page ORDER BY at) = 1
      expire: 1h
sinks:
  seen: {from: views, topic: seen}
  forwarded: {from: orders, topic: {name: stream.forwarded, forward: true}}
  timed: {from: timed, topic: stream.timed}
  untimed: {from: untimed, topic: stream.untimed}
  planned: {from: planned, topic: stream.planned}
  figures: {from: figures, topic: table.figures}
  once: {from: once, topic: stream.once}
