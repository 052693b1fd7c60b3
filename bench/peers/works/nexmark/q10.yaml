# write bids to files by day and minute
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, dateTime: timestamp(ms), extra: string}
sinks:
  results:
    from: bid
    directory:
      path: ${results}
      partition_by: {day: 'format_time(dateTime, "%Y-%m-%d")', minute: 'format_time(dateTime, "%H%M")'}
      roll: 1s
