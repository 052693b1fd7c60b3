# Mean temperature per device every five minutes, also while a device is silent.
pipeline: sensors
description: A row per device and five minutes, without gaps.

sources:
  readings:
    file: readings.csv
    format: csv
    schema: {device: string, at: timestamp, celsius: float64}
    event_time: {field: at, out_of_order: 1m}

operators:
  five_minutes:
    from: readings
    aggregate:
      by: [device]
      window: {tumbling: 5m, lateness: 0s}
      fill: {with: previous, for: 10m}
      compute: {celsius: avg(celsius), readings: count()}
  means:
    from: five_minutes
    drop: window_end

sinks:
  topic:  {from: means, topic: sensors, key: device, format: json}
  table:  {from: means, stdout: {}}
  late:   {from: five_minutes.late, topic: sensors-late, format: json}
  errors: {from: errors, topic: sensors-errors, format: json}

charts:
  roof:        {title: On the roof, from: means, show: number, y: celsius, where: device == "roof", unit: °C}
  temperature: {title: Temperature, from: means, show: line, y: celsius, by: [device], unit: °C}
  silence:     {title: Time without a reading, from: means, show: bar, by: [device], where: readings == 0, compute: {silent: 5 * count()}, unit: min}

tests:
  - name: a silent device keeps its temperature for ten minutes
    steps:
      - in: {readings: [{device: roof, celsius: 4.5, at: "2026-03-10T08:01:00Z"}]}
      - advance: {readings: "2026-03-10T09:00:00Z"}
      - expect:
          table:
            - {window_start: "2026-03-10T08:00:00Z", celsius: 4.5, readings: 1}
            - {window_start: "2026-03-10T08:05:00Z", celsius: 4.5, readings: 0}
            - {window_start: "2026-03-10T08:10:00Z", celsius: 4.5, readings: 0}
