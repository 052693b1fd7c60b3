groups:
  - name: millrace
    rules:
      - alert: MillraceDown
        expr: up{job="millrace"} == 0 or millrace_ready == 0
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} is not ready: GET /readyz says why"
      - alert: MillraceDiskFailed
        expr: millrace_disk_failed == 1
        annotations:
          summary: "{{ $labels.instance }} stopped acknowledging after a failed sync: check the disk and restart the node"
      - alert: MillraceCertificateExpires
        expr: millrace_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        annotations:
          summary: "the certificate of {{ $labels.instance }}, listener {{ $labels.listener }}, expires in {{ $value | humanizeDuration }}: replace its files; the node reloads them"
      - alert: MillraceDiskNearlyFull
        expr: millrace_disk_free_bytes / millrace_disk_size_bytes < 0.1
        for: 5m
        annotations:
          summary: "less than a tenth of {{ $labels.instance }}'s disk is free: millrace cluster info names the largest topics; set retention.ms on them, or grow the disk"
      - alert: MillraceDiskFilling
        expr: predict_linear(millrace_disk_free_bytes[1h], 3 * 86400) < 0
        for: 1h
        annotations:
          summary: "the disk of {{ $labels.instance }} will be full within three days: millrace cluster info names the largest topics; run millrace config set topic/NAME retention.ms=604800000, or grow the disk"
      - alert: MillracePartitionsOffline
        expr: millrace_partitions_offline > 0
        for: 1m
        annotations:
          summary: "{{ $value }} partitions cannot be read or written: millrace cluster info and the log of {{ $labels.instance }} say which and why"
      - alert: ConsumerGroupLagGrows
        expr: kafka_consumergroup_lag_sum > 10000 and deriv(kafka_consumergroup_lag_sum[10m]) > 0
        for: 10m
        annotations:
          summary: "group {{ $labels.consumergroup }} is {{ $value }} records behind in {{ $labels.topic }} and the lag is growing"
      - alert: ShareGroupDiscardsRecords
        expr: increase(millrace_share_discarded_records_total[15m]) > 0
        annotations:
          summary: "a share group has discarded records at their delivery limit: the log of {{ $labels.instance }} names the group and the offsets"
      - alert: ShareGroupLosesRecords
        expr: increase(millrace_share_lost_records_total[15m]) > 0
        annotations:
          summary: "records were deleted before a share group had finished them: the log of {{ $labels.instance }} names the topic; check its retention"
      - alert: TransactionStuck
        expr: kafka_topic_partition_current_offset - millrace_partition_last_stable_offset > 0 and changes(millrace_partition_last_stable_offset[15m]) == 0
        for: 5m
        annotations:
          summary: "a transaction has been open for 15 minutes in {{ $labels.topic }}/{{ $labels.partition }}: millrace txn list shows its producer"
      - alert: RequestsRefusedForRights
        expr: sum by (instance, api) (rate(millrace_request_errors_total{error=~".*_AUTHORIZATION_FAILED"}[5m])) > 1
        for: 5m
        annotations:
          summary: "{{ $labels.api }} requests are refused on {{ $labels.instance }}: search its log for \"request refused\""
      - alert: SlowSyncs
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(millrace_storage_sync_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        annotations:
          summary: "the disk of {{ $labels.instance }} takes more than half a second to make records durable"
  - name: millrace-cluster
    rules:
      - alert: MillraceNoController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        annotations:
          summary: "the cluster has {{ $value }} controllers instead of one, so failed leaders may not be replaced: millrace cluster info shows which voters are missing"
      - alert: MillraceNodeFenced
        expr: sum by (job) (kafka_controller_kafkacontroller_fencedbrokercount) > 0
        for: 5m
        annotations:
          summary: "{{ $value }} nodes are down or cut off: millrace cluster info shows which"
      - alert: MillraceNodeUnreachable
        expr: time() - millrace_node_unreachable_since_timestamp_seconds > 300
        annotations:
          summary: "{{ $labels.instance }} has not reached node {{ $labels.other }} for {{ $value | humanizeDuration }}: if that node runs, check the network between them"
      - alert: MillraceUnderMinISR
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        annotations:
          summary: "{{ $value }} partitions refuse acks=all: start the nodes that are down"
      - alert: MillraceUnderReplicated
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 10m
        annotations:
          summary: "{{ $value }} partitions have replicas out of sync: millrace cluster info shows on which node"
      - alert: MillraceRecordsDamaged
        expr: millrace_storage_damaged_ranges > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has damaged records that no replica has repaired: its log says which and why"
      - alert: MillraceDiskDamagesData
        expr: increase(millrace_storage_repaired_ranges_total[1h]) > 0
        annotations:
          summary: "{{ $labels.instance }} has repaired damaged records from another replica: check its disk"
      - alert: MillraceISRFlaps
        expr: increase(kafka_server_replicamanager_isrshrinks_total[5m]) > 0
        for: 20m
        annotations:
          summary: "followers of {{ $labels.instance }} keep falling behind: check their disks and the network"
      - alert: MillraceUncleanElection
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m]) > 0
        annotations:
          summary: "a replica that was out of sync became leader, so acknowledged records may be lost: see the log of {{ $labels.instance }}"
      - alert: MillraceClockOff
        expr: abs(millrace_clock_offset_seconds) > 30
        for: 5m
        annotations:
          summary: "the clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off; beyond a minute the node deletes nothing by age"
  - name: millrace-tier
    rules:
      - alert: MillraceTierDown
        expr: millrace_tier_up == 0 unless millrace_tier_needs_claim == 1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} cannot use the tier, so old records cannot be read and its disk fills: millrace cluster info says why"
      - alert: MillraceTierNeedsClaim
        expr: millrace_tier_needs_claim == 1
        for: 5m
        annotations:
          summary: "the cluster of {{ $labels.instance }} does not own its tier, so it uploads nothing and its disks fill: see millrace cluster info"
      - alert: MillraceTierFault
        expr: millrace_tier_faults > 0 and millrace_tier_up == 1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} cannot upload, read or delete some objects of the tier: millrace cluster info says which and why"
      - alert: MillraceTierUploadsLag
        expr: max by (job, topic) (millrace_tier_upload_lag_seconds) > 2 * 3600
        for: 15m
        annotations:
          summary: "records of {{ $labels.topic }} have waited {{ $value | humanizeDuration }} for their upload: see millrace cluster info, or raise leader.replication.throttled.rate if it is catching up"
      - alert: MillraceTierFaultFillsDisk
        expr: predict_linear(millrace_disk_free_bytes[30m], 6 * 3600) < 0 and millrace_tier_faults > 0
        for: 5m
        annotations:
          summary: "the disk of {{ $labels.instance }} will be full within six hours: repair the tier, grow the disk, or as a last resort give up a topic's history with millrace topic trim"
      - alert: MillraceBackupOverdue
        # A scrape and an evaluation can each be a minute late.
        expr: time() - max by (job) (millrace_backup_timestamp_seconds) > 3 * max by (job) (millrace_backup_interval_seconds > 0) + 120
        for: 5m
        annotations:
          summary: "{{ $labels.job }} has had no backup for three intervals: millrace cluster info says why"
      - alert: MillraceBackupFault
        expr: millrace_backup_faults > 0
        for: 5m
        annotations:
          summary: "backups of {{ $labels.job }} need attention: millrace cluster info says which and why"
  - name: millrace-pipelines
    rules:
      - alert: MillracePipelineDown
        expr: up{job=~"millrace-run.*"} == 0 or millrace_pipeline_status{status="failed"} == 1
        for: 2m
        annotations:
          summary: "the pipeline at {{ $labels.instance }} has failed or exited: see its log"
      - alert: MillracePipelineRetrying
        expr: avg_over_time(millrace_pipeline_status{status="retrying"}[5m]) > 0.5
        for: 2m
        annotations:
          summary: "{{ $labels.pipeline }} keeps failing and retrying: its console and its log give the cause"
      - alert: MillracePipelineCodeStuck
        expr: rate(millrace_pipeline_stuck_seconds_total[2m]) > 0
        annotations:
          summary: "Go code in {{ $labels.pipeline }} makes no progress: millrace pipeline status shows the component and its stack"
      - alert: MillracePipelinePaused
        expr: millrace_pipeline_status{status="paused"} == 1
        for: 6h
        annotations:
          summary: "{{ $labels.pipeline }} has been paused for six hours, while retention may delete its input: `millrace pipeline list` says why"
      - alert: MillracePipelineTableSuspended
        expr: millrace_pipeline_suspended_tables > 0
        for: 5m
        annotations:
          summary: "{{ $labels.pipeline }} has suspended {{ $value }} of its tables: `millrace pipeline status` names each, with the cause and the remedy"
      - alert: MillracePipelineStalled
        expr: >-
          changes(millrace_pipeline_epoch[5m]) == 0
          and on (instance, pipeline) millrace_pipeline_lag_rows > 0
          and on (instance, pipeline) millrace_pipeline_status{status="running"} == 1
        for: 5m
        annotations:
          summary: "{{ $labels.pipeline }} has input waiting but commits nothing: millrace pipeline status names an open transaction, and its console shows which node is busy"
      - alert: MillracePipelineResultsWait
        # The metric is absent from a scrape for which the log was too slow.
        expr: last_over_time(millrace_pipeline_stalled_seconds[2m]) > 0
        for: 2m
        annotations:
          summary: "results of {{ $labels.pipeline }} have waited {{ $value | humanizeDuration }} for source {{ $labels.node }}, while input keeps coming: millrace pipeline status has the cause and the remedy"
      - alert: MillracePipelineTopicEmpty
        expr: last_over_time(millrace_pipeline_empty_topic[2m]) == 1
        for: 10m
        annotations:
          summary: "source {{ $labels.node }} of {{ $labels.pipeline }} reads a topic that has never had a record: check the name that millrace pipeline status shows, and the topic's producer"
      - alert: MillracePipelineLagGrows
        expr: >-
          millrace_pipeline_lag_seconds > 60 and deriv(millrace_pipeline_lag_seconds[10m]) > 0
          unless on (instance, pipeline) millrace_pipeline_status{status="paused"} == 1
        for: 10m
        annotations:
          summary: "{{ $labels.pipeline }} is {{ $value | humanizeDuration }} behind and not catching up: its console shows which node is busy"
      - alert: MillracePipelineWatermarkStuck
        expr: changes(millrace_pipeline_watermark_timestamp_seconds{kind="source"}[15m]) == 0 and rate(millrace_pipeline_rows_in_total[5m]) > 0
        for: 10m
        annotations:
          summary: "{{ $labels.node }} of {{ $labels.pipeline }} reads rows but its watermark stands still, so no window closes: millrace pipeline status names the cause"
      - alert: MillracePipelineWatermarkAhead
        expr: millrace_pipeline_watermark_lag_seconds{kind="source"} < -60
        for: 1m
        annotations:
          summary: "the watermark of {{ $labels.node }} of {{ $labels.pipeline }} is ahead of the clock, so rows with the right time are late: check the producers' clocks, and set event_time.max_ahead"
      - alert: MillracePipelineRowsFail
        expr: rate(millrace_pipeline_failed_rows_total[5m]) / rate(millrace_pipeline_rows_in_total[5m]) > 0.01
        for: 10m
        annotations:
          summary: "{{ $value | humanizePercentage }} of the rows fail at {{ $labels.node }} of {{ $labels.pipeline }}: its console shows them with their causes"
      - alert: MillracePipelineRowsLate
        expr: rate(millrace_pipeline_late_rows_total[5m]) / rate(millrace_pipeline_rows_in_total[5m]) > 0.01
        for: 10m
        annotations:
          summary: "{{ $value | humanizePercentage }} of the rows are late at {{ $labels.node }} of {{ $labels.pipeline }}: raise out_of_order or lateness"
      - alert: MillracePipelineSlowCommits
        expr: histogram_quantile(0.99, rate(millrace_pipeline_commit_duration_seconds_bucket[5m])) > 2
        for: 10m
        annotations:
          summary: "commits of {{ $labels.pipeline }} take up to {{ $value | humanizeDuration }}: check the log's disks and the sinks"
