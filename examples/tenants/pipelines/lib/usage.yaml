# What every reader of the topics usage-TENANT shares.
source:
  schema: {account: string, units: int64, at: timestamp}
  event_time: {field: at, out_of_order: 1m, idle: 5s}
month: truncate(at, "1mo")
