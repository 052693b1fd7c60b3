pipeline: devices
sources:
  readings:
    topic: readings
    schema: {device: string, site: string, value: int64, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 0s, idle: 30s}
operators:
  devices: {from: readings, table: device}
  sites: {from: readings, table: [site]}
  minutes: {from: devices, aggregate: {by: site, window: 1m, compute: {n: count()}}}
  last: {from: devices, latest: site}
  both: {from: [devices, sites], map: {site: site}}
  mixed: {from: [readings, devices], map: {site: site}}
  anonymous: {from: devices, map: {site: site}}
sinks:
  by_site: {from: devices, topic: devices, key: site}
  unknown: {from: anonymous, topic: sites}
  merged: {from: both, topic: merged}
