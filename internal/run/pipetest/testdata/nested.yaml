# Numbers and booleans in json inside a list used to become strings in a test's rows.
pipeline: nested
sources:
  s: {topic: s, schema: {docs: [json], items: [{sku: string, more: {doc: json}}]}}
operators:
  docs: {from: s, unnest: docs}
  items: {from: docs, unnest: items}
sinks:
  out: {from: items, topic: out}
tests:
  - name: json in a list keeps its types
    steps:
      - in: {s: [{docs: [{a: 1}], items: [{sku: 7, more: {doc: [true, "2"]}}]}]}
      - expect: {out: [{docs: {a: 1}, items.sku: "7", items.more.doc: [true, "2"]}]}
