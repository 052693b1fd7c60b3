pipeline: norows
sources:
  tickets: {topic: tickets, format: json, schema: {id: int64, status: string, hours: int64}, table: {key: id}}
operators:
  open: {from: tickets, filter: status == "open"}
  backlog:
    from: open
    aggregate:
      compute:
        n: count()
        kinds: count_distinct(hours)
        hours: sum(hours)
        longest: max(hours)
        all: collect_distinct(hours)
        long: (count() where hours > 8) / count()
        mean: 'count() == 0 ? 0 : sum(hours) / count()'
sinks:
  out: {from: backlog, topic: backlog}
tests:
  - name: no input at all
    steps:
      - expect:
          out: [{n: 0, kinds: 0, hours: null, longest: null, all: null, long: null, mean: 0}]
  - name: the last ticket is closed, and another is opened
    steps:
      - in: {tickets: [{id: 1, status: open, hours: 9}]}
      - expect: {out: [{n: 1, kinds: 1, hours: 9, longest: 9, all: [9], long: 1, mean: 9}]}
      - crash: before_commit
      - in: {tickets: [{id: 1, status: closed, hours: 9}]}
      - expect: {out: [{n: 0, kinds: 0, hours: null, longest: null, all: null, long: null, mean: 0}]}
      - crash: after_commit
      - in: {tickets: [{id: 3, status: closed, hours: 1}]}
      - expect: {out: []}
      - in: {tickets: [{id: 2, status: open, hours: 2}]}
      - expect: {out: [{n: 1, kinds: 1, hours: 2, longest: 2, all: [2], long: 0, mean: 2}]}
