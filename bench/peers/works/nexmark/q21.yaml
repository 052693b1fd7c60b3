# extract channel ids with a pattern
sources:
  bid:
    topic: ${bid}
    schema: {auction: int64, bidder: int64, price: int64, channel: string, url: string}
operators:
  identified:
    from: bid
    set:
      channel_id: |
        let c = lower(channel);
        c == "apple" ? "0" : c == "google" ? "1" : c == "facebook" ? "2" : c == "baidu" ? "3" :
          regex_extract(url, "(&|^)channel_id=([^&]*)", 2)
  known: {from: identified, filter: channel_id != nil}
  result: {from: known, drop: [url]}
sinks:
  results: {from: result, topic: "${results}"}
