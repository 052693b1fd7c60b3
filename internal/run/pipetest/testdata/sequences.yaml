# Sequences of rows, and rows that fail to come.
pipeline: cards
sources:
  payments:
    topic: payments
    schema: {card: string, amount: decimal(2), kind: string|null, at: timestamp}
    event_time: {field: at, out_of_order: 1m, idle: never}
operators:
  fraud:
    from: payments
    match:
      by: {number: upper(card)}
      within: 10m
      lateness: 0s
      steps: {probe: {where: amount < 1, times: 2}, large: amount > 500, confirmed: {absent: kind == "ok"}}
      compute: {amount: large.amount, more: large.amount - probe.amount}
sinks:
  alerts: {from: fraud, topic: alerts}
  late: {from: fraud.late, topic: late-payments}
tests:
  - name: probes and a large payment that nobody confirms
    steps:
      - in: {payments: [{card: a, amount: 900, at: "2026-01-01T10:00:50Z"}, {card: A, amount: 0.5, at: "2026-01-01T10:00:00Z"}]}
      - crash: before_commit
      - in: {payments: [{card: a, amount: 0.25, at: "2026-01-01T10:00:20Z"}]}
      - advance: {payments: "2026-01-01T10:10:59Z"}
      - expect: {alerts: []}
      - crash: after_commit
      - advance: {payments: "2026-01-01T10:11:00Z"}
      - expect: {alerts: [{number: A, match_start: "2026-01-01T10:00:00Z", match_end: "2026-01-01T10:10:00Z", amount: 900, more: 899.75}]}
      - in: {payments: [{card: a, amount: 0, kind: ok, at: "2026-01-01T10:05:00Z"}]}
      - expect: {alerts: [], late: [{kind: ok}]}

  - name: a confirmation ends the match
    steps:
      - in:
          payments:
            - {card: a, amount: 0.5, at: "2026-01-01T10:00:00Z"}
            - {card: a, amount: 0.5, at: "2026-01-01T10:01:00Z"}
            - {card: a, amount: 900, at: "2026-01-01T10:02:00Z"}
            - {card: a, amount: 900, kind: ok, at: "2026-01-01T10:09:59Z"}
      - advance: {payments: "2026-01-01T11:00:00Z"}
      - expect: {alerts: []}
