# Alerts for Prometheus. Give each cluster a scrape job of its own: the rules tell clusters apart by the label `job`.
# docs/operations/monitoring.md says what to do about each of them.
groups:
  - name: meshmq-cluster
    rules:
      - alert: MeshmqNodeDown
        # Only jobs that have nodes of meshmq count.
        expr: up == 0 and on (job) count by (job) (meshmq_raft_term)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The node {{ $labels.instance }} does not answer.'
      - alert: MeshmqClusterDown
        # A job that had nodes of meshmq has none now. If its targets are gone too, the alert ends after an hour, because
        # the cluster may have been removed on purpose.
        expr: >
          (
            count by (job) (last_over_time(meshmq_raft_term[1h]))
            or (max by (job) (up) == 0 and on (job) last_over_time(meshmq_raft_term[7d]))
          )
          unless count by (job) (meshmq_raft_term)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'No node of the cluster {{ $labels.job }} answers.'
      - alert: MeshmqNoLeader
        expr: sum by (job) (meshmq_raft_is_leader) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: 'The cluster {{ $labels.job }} has no leader, so it confirms no publishes.'
      - alert: MeshmqInDoubt
        expr: meshmq_raft_in_doubt == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The node {{ $labels.instance }} may have lost votes or log entries, and the other nodes cannot clear the doubt.'
      - alert: MeshmqFollowerBehind
        expr: meshmq_raft_peer_lag_entries > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The node {{ $labels.peer }} lacks {{ $value | humanize }} entries of the log.'
      - alert: MeshmqManyElections
        expr: sum by (job) (increase(meshmq_raft_elections_total[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: 'The cluster {{ $labels.job }} had {{ $value | humanize }} elections in 15 minutes.'
      - alert: MeshmqEventLoopStalls
        expr: max_over_time(meshmq_event_loop_stall_max_seconds[5m]) > 0.3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The event loop of {{ $labels.instance }} is blocked for {{ $value | humanizeDuration }} at a time.'
      - alert: MeshmqNodeSaturated
        expr: avg_over_time(meshmq_event_loop_utilization_ratio[5m]) > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The event loop of the {{ $labels.role }} {{ $labels.instance }} is almost always busy.'
      - alert: MeshmqWarnings
        expr: meshmq_warnings > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The node {{ $labels.instance }} has {{ $value }} warnings: see /readyz.'
      - alert: MeshmqFailedLogins
        expr: sum by (job) (increase(meshmq_failed_logins_total[5m])) > 20
        labels: { severity: warning }
        annotations:
          summary: 'The cluster {{ $labels.job }} has refused {{ $value | humanize }} logins in 5 minutes.'
      - alert: MeshmqClockWrong
        expr: abs(meshmq_clock_ahead_seconds) > 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from the others by {{ $value | humanizeDuration }}.'

  - name: meshmq-storage
    rules:
      - alert: MeshmqDiskFull
        expr: meshmq_disk_full == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full: while this node leads, publishes are refused.'
      - alert: MeshmqDiskFillsUp
        expr: predict_linear(meshmq_disk_free_bytes[1h], 4 * 3600) < 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within four hours.'
      - alert: MeshmqMemoryAlarm
        expr: max by (job) (meshmq_memory_alarm) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'The heap of a node is filling up, so the cluster refuses publishes.'
      - alert: MeshmqHeapFillsUp
        expr: meshmq_heap_live_bytes / meshmq_heap_limit_bytes > 0.3
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The heap of {{ $labels.instance }} is over 30 % full. The memory alarm begins at 40 %.'
      - alert: MeshmqSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(meshmq_wal_sync_duration_seconds_bucket[5m]))) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a write.'
      - alert: MeshmqMessagesMissing
        expr: meshmq_bodies_missing > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: 'The node {{ $labels.instance }} lacks messages of {{ $value }} log entries, and no other node has sent them.'
      - alert: MeshmqStreamPagesMissing
        expr: meshmq_stream_segments_incomplete > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: 'The node {{ $labels.instance }} has {{ $value }} incomplete stream segments, and no other node has sent the missing pages.'
      - alert: MeshmqStreamPagesLost
        expr: meshmq_stream_segments_with_loss > 0
        labels: { severity: critical }
        annotations:
          summary: 'No member has some pages of {{ $value }} segments of streams: the log of {{ $labels.instance }} names the files.'
      - alert: MeshmqCleanerFailing
        expr: meshmq_cleaner_uncleanable_partitions > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} partitions of compacted topics cannot be cleaned: the log of {{ $labels.instance }} says why.'
      - alert: MeshmqDiskDamagesData
        expr: increase(meshmq_bodies_repaired_total[1h]) > 0 or increase(meshmq_stream_pages_repaired_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: 'The node {{ $labels.instance }} had to fetch damaged messages from another node: check its disk.'

  - name: meshmq-messages
    rules:
      - alert: MeshmqPublishesRefused
        # A conflict is the normal answer to a conditional write, for example to a request for a lock that is held.
        expr: >
          sum by (job) (rate(meshmq_messages_refused_total{code!="Conflict"}[5m]))
          / sum by (job) (rate(meshmq_messages_received_total[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The cluster {{ $labels.job }} refuses {{ $value | humanizePercentage }} of the messages.'
      - alert: MeshmqSlowPublishes
        expr: histogram_quantile(0.99, sum by (job, le) (rate(meshmq_publish_duration_seconds_bucket[5m]))) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The cluster {{ $labels.job }} takes {{ $value | humanizeDuration }} to confirm a publish.'
      - alert: MeshmqRequestsFail
        expr: >
          sum by (job, pattern) (rate(meshmq_requests_total{outcome!~"answered|cancelled"}[5m]))
          / sum by (job, pattern) (rate(meshmq_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to {{ or $labels.pattern "the other patterns" }} fail.'
      - alert: MeshmqNoResponders
        # A short window, so that one restart of a service does not keep the condition true for five minutes.
        expr: sum by (job) (rate(meshmq_requests_without_responder_total[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Requests in the cluster {{ $labels.job }} keep finding no responder.'
      - alert: MeshmqHandlersFail
        expr: >
          max by (job) (rate(meshmq_messages_failed_total[5m]))
          / max by (job) (rate(meshmq_messages_delivered_total[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'In the cluster {{ $labels.job }}, {{ $value | humanizePercentage }} of the deliveries fail.'
      - alert: MeshmqFailsAgainAndAgain
        expr: max by (job) (increase(meshmq_messages_failed_often_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: 'Messages of the cluster {{ $labels.job }} fail repeatedly: set maxAttempts of their queue.'
      - alert: MeshmqDeadLetters
        expr: max by (job) (meshmq_dead_letters) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanize }} messages of the cluster {{ $labels.job }} are dead letters.'
      - alert: MeshmqLongQueue
        expr: max by (job, queue) (meshmq_queue_messages_ready{queue!=""}) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanize }} messages are ready in the queue {{ $labels.queue }}.'
      - alert: MeshmqOldMessages
        expr: max by (job, queue) (meshmq_queue_oldest_message_age_seconds{queue!="meshmq.dead-letters"}) > 1800
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'A message has waited for {{ $value | humanizeDuration }} in the queue {{ $labels.queue }}.'
      - alert: MeshmqNoConsumers
        # Workers that poll, as those of SQS and Redis do, are no consumers. They show as receives and deliveries.
        expr: >
          max by (job, queue) (meshmq_queue_messages_ready{queue!="",queue!="meshmq.dead-letters"}) > 0
          and max by (job, queue) (meshmq_queue_consumers{queue!=""}) == 0
          unless max by (job, queue) (max_over_time(meshmq_queue_receives[5m])) > 0
          unless max by (job, queue) (increase(meshmq_queue_messages_delivered_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'No consumer is attached for the {{ $value | humanize }} messages of the queue {{ $labels.queue }}.'
      - alert: MeshmqQueuePaused
        expr: max by (job, queue) (meshmq_queue_paused) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The queue {{ $labels.queue }} has been paused for more than an hour.'
      - alert: MeshmqGroupLags
        expr: max by (job, queue, consumer_group) (meshmq_group_lag_seconds) > 1800
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The group {{ $labels.queue }}{{ $labels.consumer_group }} is {{ $value | humanizeDuration }} behind its stream.'
      - alert: MeshmqGroupBlocked
        expr: max by (job, queue) (meshmq_group_blocked) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The group {{ $labels.queue }} is full of messages that wait for a key or a retry.'
      - alert: MeshmqGroupMissedMessages
        expr: max by (job, queue, consumer_group) (increase(meshmq_group_missed_total[15m])) > 0
        labels: { severity: critical }
        annotations:
          summary: 'Messages were removed from their stream before the group {{ $labels.queue }}{{ $labels.consumer_group }} took them.'
      - alert: MeshmqBucketFails
        expr: meshmq_bucket_up == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot use the bucket.'
      - alert: MeshmqBucketObjectsDamaged
        expr: meshmq_bucket_damaged_objects > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has found missing or damaged objects in the bucket.'
      - alert: MeshmqBucketUploadsLag
        expr: meshmq_bucket_waiting_bytes > 5e9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'More than 5 GB of segments on {{ $labels.instance }} wait for their upload.'
      - alert: MeshmqBucketObjectsBorrowed
        expr: meshmq_bucket_borrowed_objects > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} still depends on the objects of the cluster that was backed up.'
      - alert: MeshmqBucketNearLimit
        expr: meshmq_bucket_objects / meshmq_bucket_objects_limit > 0.8
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} counts more than 80 % of the most objects in the bucket.'
      - alert: MeshmqLinkStopped
        expr: max by (job, link) (meshmq_link_running) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: 'The link {{ $labels.link }} copies nothing.'
      - alert: MeshmqLinkLags
        expr: min by (job, link) (meshmq_link_lag_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The link {{ $labels.link }} is {{ $value | humanizeDuration }} behind its source.'
      - alert: MeshmqNearLimit
        expr: max by (job, limit) (meshmq_limit_used / meshmq_limit) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The cluster {{ $labels.job }} uses {{ $value | humanizePercentage }} of its limit {{ $labels.limit }}.'
      - alert: MeshmqScriptFails
        expr: max by (job, script, user, key) (meshmq_redis_script_failures) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The Redis script {{ $labels.script }} of the user "{{ $labels.user }}" keeps exceeding a limit on the key "{{ $labels.key }}". Raise redisScriptUnits or the heaps, as meshmq check health says.'
      - alert: MeshmqUserNearQuota
        expr: max by (job, user, quota) (meshmq_user_quota_used / (meshmq_user_quota > 0)) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The user {{ $labels.user }} uses {{ $value | humanizePercentage }} of its quota {{ $labels.quota }}.'
      - alert: MeshmqStoreNearLimit
        expr: max by (job, stream) (meshmq_stream_limit_usage_ratio{stream!="meshmq.keys"}) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The store or stream {{ $labels.stream }} uses {{ $value | humanizePercentage }} of its maxKeys or maxBytes.'
      - alert: MeshmqStreamsNearLimit
        expr: max by (job) (meshmq_stream_delayed_batches / meshmq_stream_delayed_batches_limit) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The streams of the cluster {{ $labels.job }} hold {{ $value | humanizePercentage }} of the batches at which delayed publishes to them fail.'
      - alert: MeshmqBackupOverdue
        expr: time() - max by (job) (meshmq_last_backup_timestamp_seconds) > 36 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The last backup of the cluster {{ $labels.job }} was {{ $value | humanizeDuration }} ago.'
