# Visits to a shop, from its clicks. The app repeats a click that got no answer.
pipeline: clickstream
description: Visits of each user, with the pages on which they begin and end and the user's plan.

sources:
  clicks:
    file: clicks.jsonl
    format: jsonl
    schema: {id: string, user: string, page: string, at: timestamp}
    event_time: {field: at, out_of_order: 1m}
  users:
    file: users.jsonl
    format: jsonl
    schema: {id: string, plan: string, since: timestamp}
    event_time: {field: since, out_of_order: 0s}
    table: {key: id, history: true}

operators:
  once:
    from: clicks
    dedup: {by: [id], within: 1h, lateness: 0s}
  visits:
    from: once
    aggregate:
      by: [user]
      window: {session: 30m, lateness: 0s}
      compute:
        clicks: count()
        came_to: first(page)
        left_from: last(page)
        bought: count() where page == "/checkout"
  with_plan:
    from: {left: visits, right: users}
    join: {on: {left: user, right: id}, keep: left}
  named:
    from: with_plan
    map:
      start: window_start
      user: user
      plan: plan
      clicks: clicks
      came_to: came_to
      left_from: left_from
      bought: bought > 0

sinks:
  topic:  {from: named, topic: visits, key: user, format: json}
  table:  {from: named, stdout: {}}
  late:   {from: once.late, topic: visits-late, format: json}
  errors: {from: errors, topic: visits-errors, format: json}

charts:
  visits:  {title: Visits, from: named, show: number, compute: {visits: count()}}
  buyers:  {title: Visits with a purchase, from: named, show: number, unit: "%", compute: {share: 100 * (count() where bought) / count()}}
  entries: {title: Where visits begin, from: named, show: bar, by: [came_to], compute: {visits: count()}}
  latest:  {title: Latest visits, from: named, show: table, limit: 10}

tests:
  - name: a click that is sent twice counts once, and half an hour of silence ends a visit
    steps:
      - in:
          clicks:
            - {id: a, user: ann, page: /, at: "2026-03-10T09:00:00Z"}
            - {id: a, user: ann, page: /, at: "2026-03-10T09:00:00Z"}
            - {id: b, user: ann, page: /cart, at: "2026-03-10T09:29:00Z"}
            - {id: c, user: ann, page: /orders, at: "2026-03-10T10:00:00Z"}
      - advance: {clicks: "2026-03-10T11:00:00Z"}
      - expect:
          table:
            - {user: ann, clicks: 2, came_to: /, left_from: /cart}
            - {user: ann, clicks: 1, came_to: /orders}

  - name: a visit is of the plan that its user had when it ended
    steps:
      - in: {users: [{id: ann, plan: free, since: "2026-03-01T00:00:00Z"}, {id: ann, plan: pro, since: "2026-03-10T12:00:00Z"}]}
      - in:
          clicks:
            - {id: a, user: ann, page: /, at: "2026-03-10T11:00:00Z"}
            - {id: b, user: ann, page: /, at: "2026-03-10T12:00:00Z"}
            - {id: c, user: ben, page: /, at: "2026-03-10T12:00:00Z"}
      - advance: {clicks: "2026-03-10T14:00:00Z"}
      - expect: {table: [{start: "2026-03-10T11:00:00Z", user: ann, plan: free}, {user: ann, plan: pro}, {user: ben, plan: null}]}
