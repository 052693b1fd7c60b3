pipeline: ads
x-clicks: &clicks
  topic: a
  schema: {n: int64}
x-above:
  filter: n > ${LEAST}
sources:
  clicks: {<<: *clicks}
  more:
    $use: '#x-clicks'
    topic: b
    schema: {$use: '#x-clicks.schema'}
operators:
  large: {$use: '#x-above', $with: {LEAST: 3}, from: [clicks, more]}
sinks:
  out: {from: large, topic: {$use: '#pipeline'}}
