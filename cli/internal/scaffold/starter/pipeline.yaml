# Finds the sensors that fall silent, with the operator in silent.go.
pipeline: starter

sources:
  readings:
    generate:
      rows: 100
      fields:
        - {name: sensor, kind: choice, values: [cellar, garden, roof]}
        - {name: value, kind: int, min: 0, max: 40}
        - {name: at, kind: time, start: "2026-01-01T00:00:00Z", step: 10s}
    event_time: {field: at, out_of_order: 0s}

operators:
  silences:
    from: readings
    silent: {by: sensor, after: 1m, lateness: 0s, expire: 1d}

sinks:
  alerts: {from: silences, stdout: {}}

tests:
  - name: a sensor is reported a minute after its last reading
    steps:
      - in:
          readings:
            - {sensor: cellar, value: 12, at: "2026-01-01T12:00:00Z"}
            - {sensor: roof, value: 30, at: "2026-01-01T12:00:10Z"}
            - {sensor: roof, value: 31, at: "2026-01-01T12:00:50Z"}
      - expect: {alerts: []}
      - crash: before_commit
      - advance: {readings: "2026-01-01T12:01:30Z"}
      - expect:
          alerts:
            - {sensor: cellar, since: "2026-01-01T12:00:00Z", last_value: 12}
