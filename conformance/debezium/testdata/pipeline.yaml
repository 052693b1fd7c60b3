pipeline: ${FEED}
zone: America/New_York
sources:
  times:
    topic: ${FEED}.public.times
    format: {debezium: {encoding: "${ENCODING:json}", dates: [day, days], time_format: epoch}} # for the feed without schemas
    schema: {id: int64, day: timestamp, micros: "timestamp(${UNIT})", millis: timestamp, zoned: timestamp, days: [timestamp]}
    table: {key: id}
  numbers:
    topic: ${FEED}.public.numbers
    format: {debezium: {encoding: "${ENCODING:json}", decimals: "${DECIMALS}"}}
    schema: {id: decimal(2), wide: decimal(2), free: float64, whole: int64, real: float64, prices: [decimal(2)|null], defaulted: int64|null}
    table: {key: id}
  documents:
    topic: ${FEED}.public.documents
    format: {debezium: {encoding: "${ENCODING:json}"}}
    schema: {id: int64, status: string, body: string, doc: json, blob: bytes, words: [string], counts: [int64], ids: [string], days: [timestamp], tags: json}
    table: {key: id}
  shards:
    topic: ${FEED}.public.shards
    format: {debezium: {encoding: "${ENCODING:json}"}}
    schema: {id: int64, v: string, __dbz__physicalTableIdentifier: string}
    table: {key: [id, __dbz__physicalTableIdentifier]}
  unkeyed:
    topic: ${FEED}.public.unkeyed
    format: {debezium: {encoding: "${ENCODING:json}"}}
    schema: {source: string, op: string, code: int64}
    table: {key: code}
operators:
  months: {from: times, set: {month: month(day)}}
  printable: {from: numbers, set: {real: string(real), negative: whole < 0}}
  totals: {from: printable, aggregate: {by: negative, compute: {n: count(), wide: sum(wide)}}}
  lettered: {from: shards, set: {shard: 'split(__dbz__physicalTableIdentifier, "_")[-1]'}}
sinks:
  to_times: {from: months, topic: "${FEED}.times"}
  to_numbers: {from: printable, topic: "${FEED}.numbers"}
  to_totals: {from: totals, topic: "${FEED}.totals"}
  to_documents: {from: documents, topic: "${FEED}.documents"}
  to_shards: {from: lettered, topic: "${FEED}.shards"}
  to_unkeyed: {from: unkeyed, topic: "${FEED}.unkeyed"}
