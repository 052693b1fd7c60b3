# A backlog of sales was priced at the newest rate, because the rates at the first start counted as a snapshot.
pipeline: versions
sources:
  rates: {topic: rates, record: {currency: key}, schema: {rate: int64, at: timestamp}, event_time: {field: at, idle: 1s}, table: {key: currency}}
  sales: {topic: sales, schema: {id: int64, currency: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  priced:
    sql: SELECT s.id, r.rate FROM sales s LEFT JOIN rates FOR SYSTEM_TIME AS OF s.at AS r ON r.currency = s.currency
sinks:
  out: {from: priced, topic: out}
tests:
  - name: one currency was loaded after the other
    steps:
      - in:
          rates:
            - {currency: NOK, rate: 1, at: "2026-03-02T10:10:00Z"}
            - {currency: NOK, rate: 2, at: "2026-03-02T10:20:00Z"}
            - {currency: NOK, rate: 3, at: "2026-03-02T10:30:00Z"}
            - {currency: SEK, rate: 4, at: "2026-03-02T10:10:00Z"}
            - {currency: SEK, rate: 5, at: "2026-03-02T10:20:00Z"}
      - crash: before_commit
      - in:
          sales:
            - {id: 1, currency: NOK, at: "2026-03-02T10:05:00Z"}
            - {id: 2, currency: SEK, at: "2026-03-02T10:15:00Z"}
            - {id: 3, currency: NOK, at: "2026-03-02T10:20:00Z"}
            - {id: 4, currency: SEK, at: "2026-03-02T10:25:00Z"}
            - {id: 5, currency: NOK, at: "2026-03-02T10:35:00Z"}
      - expect: {out: [{id: 1, rate: 1}, {id: 2, rate: 4}, {id: 3, rate: 2}, {id: 4, rate: 5}, {id: 5, rate: 3}]}
  - name: a deleted key returns with an older date
    steps:
      - in:
          rates:
            - {currency: NOK, rate: 1, at: "2026-03-02T10:10:00Z"}
            - {currency: SEK, rate: 4, at: "2026-03-02T10:10:00Z"}
            - {currency: NOK, change: delete, at: "2026-03-02T10:20:00Z"}
            - {currency: SEK, change: delete, at: "2026-03-02T10:20:00Z"}
            - {currency: NOK, rate: 2, at: "2026-03-02T10:00:00Z"}
          sales:
            - {id: 1, currency: NOK, at: "2026-03-02T10:15:00Z"}
            - {id: 2, currency: SEK, at: "2026-03-02T10:15:00Z"}
            - {id: 3, currency: NOK, at: "2026-03-02T10:25:00Z"}
            - {id: 4, currency: SEK, at: "2026-03-02T10:25:00Z"}
      - expect: {out: [{id: 1, rate: 1}, {id: 2, rate: 4}, {id: 3, rate: 2}, {id: 4, rate: null}]}
