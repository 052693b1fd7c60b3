# For promtool test rules: half an hour of a healthy, an idle and a sick pipeline.
rule_files: [../../docs/prometheus/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'millrace_pipeline_epoch{pipeline="healthy"}', values: 0+9x30}
      - {series: 'millrace_pipeline_lag_rows{pipeline="healthy", kind="source", node="in"}', values: 5+0x30}
      - {series: 'millrace_pipeline_lag_seconds{pipeline="healthy", kind="source", node="in"}', values: 1+0x30}
      - {series: 'millrace_pipeline_rows_in_total{pipeline="healthy", kind="source", node="in"}', values: 0+1000x30}
      - {series: 'millrace_pipeline_failed_rows_total{pipeline="healthy", kind="source", node="in"}', values: 0+1x30}
      - {series: 'millrace_pipeline_late_rows_total{pipeline="healthy", kind="source", node="in"}', values: 0+1x30}
      - {series: 'millrace_pipeline_watermark_timestamp_seconds{pipeline="healthy", kind="source", node="in"}', values: 0+60x30}
      - {series: 'millrace_pipeline_watermark_lag_seconds{pipeline="healthy", kind="source", node="in"}', values: '-2+0x30'}
      - {series: 'millrace_pipeline_status{pipeline="healthy", status="running"}', values: 1+0x30}
      - {series: 'millrace_pipeline_stuck_seconds_total{pipeline="healthy"}', values: 30+60x10 630+0x19}
      - {series: 'millrace_pipeline_stuck_seconds_total{pipeline="sick"}', values: 30+60x30}
      - {series: 'millrace_pipeline_epoch{pipeline="idle"}', values: 0+0x30}
      - {series: 'millrace_pipeline_lag_rows{pipeline="idle", kind="source", node="in"}', values: 0+0x30}
      - {series: 'millrace_pipeline_lag_seconds{pipeline="idle", kind="source", node="in"}', values: 0+0x30}
      - {series: 'millrace_pipeline_rows_in_total{pipeline="idle", kind="source", node="in"}', values: 0+0x30}
      - {series: 'millrace_pipeline_failed_rows_total{pipeline="idle", kind="source", node="in"}', values: 0+0x30}
      - {series: 'millrace_pipeline_late_rows_total{pipeline="idle", kind="source", node="in"}', values: 0+0x30}
      - {series: 'millrace_pipeline_watermark_timestamp_seconds{pipeline="idle", kind="source", node="in"}', values: 0+0x30}
      - {series: 'millrace_pipeline_status{pipeline="idle", status="running"}', values: 1+0x30}
      - {series: 'millrace_pipeline_epoch{pipeline="sick"}', values: 0+0x30}
      - {series: 'millrace_pipeline_lag_rows{pipeline="sick", kind="source", node="in"}', values: 5+0x30}
      - {series: 'millrace_pipeline_lag_seconds{pipeline="sick", kind="source", node="in"}', values: 0+60x30}
      - {series: 'millrace_pipeline_rows_in_total{pipeline="sick", kind="source", node="in"}', values: 0+1000x30}
      - {series: 'millrace_pipeline_failed_rows_total{pipeline="sick", kind="source", node="in"}', values: 0+50x30}
      - {series: 'millrace_pipeline_late_rows_total{pipeline="sick", kind="source", node="in"}', values: 0+50x30}
      - {series: 'millrace_pipeline_watermark_timestamp_seconds{pipeline="sick", kind="source", node="in"}', values: 0+0x30}
      - {series: 'millrace_pipeline_watermark_lag_seconds{pipeline="sick", kind="source", node="in"}', values: '-3600+60x30'}
      - {series: 'millrace_pipeline_status{pipeline="sick", status="running"}', values: 1+0x30}
      - {series: 'millrace_pipeline_status{pipeline="sick", status="failed"}', values: 1+0x30}
      - {series: 'millrace_pipeline_status{pipeline="sick", status="retrying"}', values: 1+0x30}
      - {series: 'millrace_pipeline_commit_duration_seconds_bucket{pipeline="sick", le="1"}', values: 0+0x30}
      - {series: 'millrace_pipeline_commit_duration_seconds_bucket{pipeline="sick", le="5"}', values: 0+9x30}
      - {series: 'millrace_pipeline_commit_duration_seconds_bucket{pipeline="sick", le="+Inf"}', values: 0+9x30}
    promql_expr_test:
      - expr: count by (alertname, pipeline) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MillracePipelineDown", pipeline="sick"}', value: 1}
          - {labels: '{alertname="MillracePipelineRetrying", pipeline="sick"}', value: 1}
          - {labels: '{alertname="MillracePipelineCodeStuck", pipeline="sick"}', value: 1}
          - {labels: '{alertname="MillracePipelineStalled", pipeline="sick"}', value: 1}
          - {labels: '{alertname="MillracePipelineLagGrows", pipeline="sick"}', value: 1}
          - {labels: '{alertname="MillracePipelineWatermarkStuck", pipeline="sick"}', value: 1}
          - {labels: '{alertname="MillracePipelineWatermarkAhead", pipeline="sick"}', value: 1}
          - {labels: '{alertname="MillracePipelineRowsFail", pipeline="sick"}', value: 1}
          - {labels: '{alertname="MillracePipelineRowsLate", pipeline="sick"}', value: 1}
          - {labels: '{alertname="MillracePipelineSlowCommits", pipeline="sick"}', value: 1}
  # A pause explains a growing lag, and is reported once it lasts.
  - interval: 1m
    input_series:
      - {series: 'millrace_pipeline_epoch{pipeline="paused"}', values: 0+0x400}
      - {series: 'millrace_pipeline_lag_rows{pipeline="paused", kind="source", node="in"}', values: 5+5x400}
      - {series: 'millrace_pipeline_lag_seconds{pipeline="paused", kind="source", node="in"}', values: 0+60x400}
      - {series: 'millrace_pipeline_status{pipeline="paused", status="paused"}', values: 1+0x400}
    promql_expr_test:
      - expr: count by (alertname, pipeline) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
      - expr: count by (alertname, pipeline) (ALERTS{alertstate="firing"})
        eval_time: 390m
        exp_samples:
          - {labels: '{alertname="MillracePipelinePaused", pipeline="paused"}', value: 1}
  # A migration can suspend a table for a moment.
  - interval: 1m
    input_series:
      - {series: 'millrace_pipeline_suspended_tables{pipeline="healthy"}', values: _x8 1 1 1}
      - {series: 'millrace_pipeline_suspended_tables{pipeline="sick"}', values: 1+0x10}
    promql_expr_test:
      - expr: count by (alertname, pipeline) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="MillracePipelineTableSuspended", pipeline="sick"}', value: 1}
  # Results that wait, and a misspelt topic. A short wait and a producer that starts late are normal.
  - interval: 1m
    input_series:
      - {series: 'millrace_pipeline_stalled_seconds{pipeline="healthy", node="in"}', values: 0+0x14 40}
      - {series: 'millrace_pipeline_empty_topic{pipeline="healthy", node="in"}', values: 1+0x5 0+0x9}
      - {series: 'millrace_pipeline_stalled_seconds{pipeline="waiting", node="in"}', values: 30+60x13 stale 930}
      - {series: 'millrace_pipeline_empty_topic{pipeline="misspelt", node="in"}', values: 1+0x15}
    promql_expr_test:
      - expr: count by (alertname, pipeline) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="MillracePipelineResultsWait", pipeline="waiting"}', value: 1}
          - {labels: '{alertname="MillracePipelineTopicEmpty", pipeline="misspelt"}', value: 1}
  # The tier: a short outage and a lag of an hour are normal.
  - interval: 1m
    input_series:
      - {series: 'millrace_tier_up{instance="healthy"}', values: 1+0x27 0 0 0}
      - {series: 'millrace_tier_faults{instance="healthy"}', values: 0+0x27 1 1 1}
      - {series: 'millrace_disk_free_bytes{instance="healthy"}', values: 1000-10x30}
      - {series: 'millrace_tier_up{instance="down"}', values: 0+0x30}
      - {series: 'millrace_tier_faults{instance="down"}', values: 1+0x30}
      - {series: 'millrace_disk_free_bytes{instance="down"}', values: 1000-10x30}
      - {series: 'millrace_tier_up{instance="damaged"}', values: 1+0x30}
      - {series: 'millrace_tier_faults{instance="damaged"}', values: 2+0x30}
      - {series: 'millrace_disk_free_bytes{instance="damaged"}', values: 1000-1x30}
      - {series: 'millrace_tier_upload_lag_seconds{topic="quiet", partition="0"}', values: 1800+60x30}
      - {series: 'millrace_tier_upload_lag_seconds{topic="stuck", partition="0"}', values: 7200+60x30}
    promql_expr_test:
      - expr: count by (alertname, instance, topic) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MillraceTierDown", instance="down"}', value: 1}
          - {labels: '{alertname="MillraceTierFaultFillsDisk", instance="down"}', value: 1}
          - {labels: '{alertname="MillraceTierFault", instance="damaged"}', value: 1}
          - {labels: '{alertname="MillraceTierUploadsLag", topic="stuck"}', value: 1}
  # Backups: one node's old metadata is no cause, nor is an old backup once they are off.
  - interval: 1m
    input_series:
      - {series: 'millrace_backup_timestamp_seconds{job="healthy", instance="a"}', values: 0+60x30}
      - {series: 'millrace_backup_timestamp_seconds{job="healthy", instance="b"}', values: 60+0x30}
      - {series: 'millrace_backup_interval_seconds{job="healthy", instance="a"}', values: 1+0x30}
      - {series: 'millrace_backup_timestamp_seconds{job="stuck"}', values: 60+0x30}
      - {series: 'millrace_backup_interval_seconds{job="stuck"}', values: 300+0x30}
      - {series: 'millrace_backup_timestamp_seconds{job="off"}', values: 60+0x30}
      - {series: 'millrace_backup_interval_seconds{job="off"}', values: 0+0x30}
      - {series: 'millrace_backup_faults{job="damaged"}', values: 1+0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MillraceBackupOverdue", job="stuck"}', value: 1}
          - {labels: '{alertname="MillraceBackupFault", job="damaged"}', value: 1}
  # Share groups: one record is enough, and the alert ends by itself.
  - interval: 1m
    input_series:
      - {series: 'millrace_share_discarded_records_total{instance="earlier"}', values: 0 7+0x29}
      - {series: 'millrace_share_discarded_records_total{instance="failing"}', values: 0+0x25 1+0x4}
      - {series: 'millrace_share_lost_records_total{instance="slow"}', values: 0+0x25 1+0x4}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ShareGroupDiscardsRecords", instance="failing"}', value: 1}
          - {labels: '{alertname="ShareGroupLosesRecords", instance="slow"}', value: 1}
