# The input ends, so one worker does everything.
pipeline: unspreadable
options: {workers: all}
sources:
  lines: {file: app.log}
sinks:
  out: {from: lines, topic: app-lines}
