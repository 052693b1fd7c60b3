# Addresses from which at least five ssh logins failed within five minutes.
#
#     AUTH_LOG=/var/log/auth.log YEAR=2026 millrace run pipeline.yaml
pipeline: ssh_bruteforce
description: Addresses from which at least five ssh logins failed within five minutes.

sources:
  log:
    file: ${AUTH_LOG:auth.log}
    format: lines               # one column, line
    event_time:
      # Syslog writes no year. The one to take is declared here, not guessed from the clock:
      # the same file gives the same result next year.
      expr: |
        parse_time(regex_extract(line, `^[A-Z][a-z]{2} [ 0-9][0-9] [0-9:]{8}`, 0), "Jan _2 15:04:05", ${YEAR:2024})
      out_of_order: 5s
      idle: 30s
      on_silence: advance       # if you follow the log, an alert must not wait for its next line

operators:
  failures:
    from: log
    filter: |
      regex_match(line, `sshd\[\d+\]: .*Failed password for .* from \S+ port \d+`)
  attempts:
    from: failures
    map:
      # The last "from" is sshd's own: a user name may hold one too.
      source: regex_extract(line, `.* from (\S+) port \d+`)
      # sshd's logger folds equal lines into "message repeated 5 times: [ ... ]".
      times: |
        int(regex_extract(line, `sshd\[\d+\]: message repeated (\d+) times`)) ?? 1
  per_source:
    from: attempts
    aggregate:
      by: [source]
      window: {tumbling: 5m, lateness: 0s}
      compute: {failures: sum(times)}
  many:
    from: per_source
    filter: failures >= 5
  alerts:
    from: many
    map: {window_start: window_start, source: source, failures: failures}

sinks:
  topic:  {from: alerts, topic: ssh-bruteforce, key: source, format: json}
  table:  {from: alerts, stdout: {}}
  late:   {from: per_source.late, topic: ssh-bruteforce-late, format: json}
  errors: {from: errors, topic: ssh-bruteforce-errors, format: json}

tests:
  - name: repeated messages count, and logins that succeed do not
    steps:
      - in:
          log:
            - line: "Dec 10 06:55:46 host sshd[1]: Failed password for root from 192.0.2.1 port 22 ssh2"
            - line: "Dec 10 06:55:48 host sshd[1]: message repeated 4 times: [ Failed password for root from 192.0.2.1 port 22 ssh2]"
            - line: "Dec 10 06:56:00 host sshd[2]: Failed password for root from 192.0.2.2 port 22 ssh2"
            - line: "Dec 10 06:56:01 host sshd[3]: Accepted password for root from 192.0.2.2 port 22 ssh2"
      - advance: {log: "2024-12-10T07:00:05Z"}
      - expect: {table: [{source: 192.0.2.1, failures: 5}]}
