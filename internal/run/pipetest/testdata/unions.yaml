pipeline: unions
sources:
  east: {topic: east, schema: {id: int64, city: string}, table: {key: id}}
  west: {topic: west, schema: {city: string|null, id: int64}, table: {key: id}}
operators:
  counted: {from: [east, west], aggregate: {by: {name: upper(city)}, compute: {n: count()}}}
  different: {from: [east, west], aggregate: {by: [id, city]}}
  of_east: {from: east, set: {site: '"east"'}}
  of_west: {from: west, set: {site: '"west"'}}
  all: {from: [of_east, of_west], table: {key: [site, id]}}
sinks:
  counts: {from: counted, topic: counts}
  distinct: {from: different, topic: distinct}
  shops: {from: all, topic: shops}
tests:
  - name: a row of both tables counts twice, and is distinct until both have lost it
    steps:
      - in: {east: [{id: 1, city: ulm}], west: [{id: 1, city: ulm}]}
      - expect:
          counts: [{name: ULM, n: 2}]
          distinct: [{id: 1, city: ulm}]
          shops: [{site: east, id: 1, city: ulm}, {site: west, id: 1, city: ulm}]
      - crash: before_commit
      - in: {west: [{id: 1, city: null}]}
      - expect:
          counts: [{name: ULM, n: 1}, {name: null, n: 1}]
          distinct: [{id: 1, city: null}]
          shops: [{site: west, id: 1, city: null}]
      - in: {east: [{id: 1, change: delete}]}
      - expect:
          counts: [{name: ULM, change: delete}]
          distinct: [{id: 1, city: ulm, change: delete}]
          shops: [{site: east, id: 1, change: delete}]
