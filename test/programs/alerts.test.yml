# Tests of monitoring/alerts.yml, for `promtool test rules`. Each alert fires for its own condition only.
rule_files: [../../monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      # All nodes are down.
      - { series: 'up{job="orders",instance="n1"}', values: '1x4 0x200' }
      - { series: 'meshmq_raft_term{job="orders",instance="n1"}', values: '3x4 stale' }
      # Service discovery has dropped all nodes.
      - { series: 'up{job="pods",instance="n1"}', values: '1x4 stale' }
      - { series: 'meshmq_raft_term{job="pods",instance="n1"}', values: '3x4 stale' }
      # One node is left.
      - { series: 'up{job="mail",instance="n1"}', values: '1x4 0x200' }
      - { series: 'meshmq_raft_term{job="mail",instance="n1"}', values: '3x4 stale' }
      - { series: 'up{job="mail",instance="n2"}', values: '1x204' }
      - { series: 'meshmq_raft_term{job="mail",instance="n2"}', values: '3x204' }
      # This is no cluster of meshmq.
      - { series: 'up{job="other",instance="x"}', values: '0x204' }
    alert_rule_test:
      - alertname: MeshmqClusterDown
        eval_time: 4m
      - alertname: MeshmqClusterDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: orders }
            exp_annotations: { summary: 'No node of the cluster orders answers.' }
          - exp_labels: { severity: critical, job: pods }
            exp_annotations: { summary: 'No node of the cluster pods answers.' }
      - alertname: MeshmqClusterDown
        eval_time: 3h
        exp_alerts:
          - exp_labels: { severity: critical, job: orders }
            exp_annotations: { summary: 'No node of the cluster orders answers.' }
  - interval: 15s
    input_series:
      - { series: 'up{job="orders",instance="n2"}', values: '0x40' }
      - { series: 'up{job="other",instance="x"}', values: '0x40' }
      - { series: 'meshmq_raft_term{job="orders",instance="n1"}', values: '3x40' }
    alert_rule_test:
      - alertname: MeshmqNodeDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n2, job: orders }
            exp_annotations: { summary: 'The node n2 does not answer.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_raft_is_leader{job="orders",instance="n1"}', values: '0x40' }
      - { series: 'meshmq_raft_is_leader{job="orders",instance="n2"}', values: '0x40' }
      - { series: 'meshmq_raft_is_leader{job="other",instance="n1"}', values: '1x40' }
    alert_rule_test:
      - alertname: MeshmqNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, job: orders }
            exp_annotations: { summary: 'The cluster orders has no leader, so it confirms no publishes.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_raft_in_doubt{job="orders",instance="n1"}', values: '1x40' }
    alert_rule_test:
      - alertname: MeshmqInDoubt
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'The node n1 may have lost votes or log entries, and the other nodes cannot clear the doubt.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_raft_peer_lag_entries{job="orders",instance="n1",peer="n3"}', values: '12000x40' }
      - { series: 'meshmq_raft_peer_lag_entries{job="orders",instance="n1",peer="n2"}', values: '3x40' }
    alert_rule_test:
      - alertname: MeshmqFollowerBehind
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders, peer: n3 }
            exp_annotations: { summary: 'The node n3 lacks 12k entries of the log.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_raft_elections_total{job="orders",instance="n1"}', values: '0+1x60' }
      - { series: 'meshmq_raft_elections_total{job="other",instance="n1"}', values: '1x60' }
    alert_rule_test:
      - alertname: MeshmqManyElections
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: 'The cluster orders had 60 elections in 15 minutes.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_event_loop_stall_max_seconds{job="orders",instance="n1"}', values: '0.5x40' }
      - { series: 'meshmq_event_loop_stall_max_seconds{job="orders",instance="n2"}', values: '0.01x40' }
    alert_rule_test:
      - alertname: MeshmqEventLoopStalls
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'The event loop of n1 is blocked for 500ms at a time.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_link_running{job="orders",link="eu"}', values: '0x100' }
      - { series: 'meshmq_link_running{job="orders",link="us"}', values: '1x100' }
    alert_rule_test:
      - alertname: MeshmqLinkStopped
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, link: eu, job: orders }
            exp_annotations: { summary: 'The link eu copies nothing.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_link_lag_seconds{job="orders",link="eu"}', values: '900x100' }
      - { series: 'meshmq_link_lag_seconds{job="orders",link="us"}', values: '1x100' }
    alert_rule_test:
      - alertname: MeshmqLinkLags
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, link: eu, job: orders }
            exp_annotations: { summary: 'The link eu is 15m 0s behind its source.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_event_loop_utilization_ratio{job="orders",instance="n1",role="leader"}', values: '0.95x100' }
      - { series: 'meshmq_event_loop_utilization_ratio{job="orders",instance="n2",role="follower"}', values: '0.5x100' }
    alert_rule_test:
      - alertname: MeshmqNodeSaturated
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, role: leader, job: orders }
            exp_annotations: { summary: 'The event loop of the leader n1 is almost always busy.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_clock_ahead_seconds{job="orders",instance="n1"}', values: '-5x40' }
      - { series: 'meshmq_clock_ahead_seconds{job="orders",instance="n2"}', values: '1x40' }
    alert_rule_test:
      - alertname: MeshmqClockWrong
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'The clock of n1 differs from the others by 5s.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_disk_full{job="orders",instance="n1"}', values: '1x40' }
    alert_rule_test:
      - alertname: MeshmqDiskFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n1, job: orders }
            exp_annotations: { summary: 'The disk of n1 is full: while this node leads, publishes are refused.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_memory_alarm{job="orders",instance="n1"}', values: '1x80' }
      - { series: 'meshmq_memory_alarm{job="orders",instance="n2"}', values: '1x80' }
      - { series: 'meshmq_heap_live_bytes{job="orders",instance="n1"}', values: '41x80' }
      - { series: 'meshmq_heap_live_bytes{job="orders",instance="n2"}', values: '20x80' }
      - { series: 'meshmq_heap_limit_bytes{job="orders",instance="n1"}', values: '100x80' }
      - { series: 'meshmq_heap_limit_bytes{job="orders",instance="n2"}', values: '100x80' }
    alert_rule_test:
      - alertname: MeshmqMemoryAlarm
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, job: orders }
            exp_annotations: { summary: 'The heap of a node is filling up, so the cluster refuses publishes.' }
      - alertname: MeshmqHeapFillsUp
        eval_time: 18m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'The heap of n1 is over 30 % full. The memory alarm begins at 40 %.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_disk_free_bytes{job="orders",instance="n1"}', values: '1e10-2e7x240' }
      - { series: 'meshmq_disk_free_bytes{job="orders",instance="n2"}', values: '1e10-1e6x240' }
    alert_rule_test:
      - alertname: MeshmqDiskFillsUp
        eval_time: 60m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'The disk of n1 will be full within four hours.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_wal_sync_duration_seconds_bucket{job="orders",instance="n1",le="0.05"}', values: '0x80' }
      - { series: 'meshmq_wal_sync_duration_seconds_bucket{job="orders",instance="n1",le="0.1"}', values: '0+10x80' }
      - { series: 'meshmq_wal_sync_duration_seconds_bucket{job="orders",instance="n1",le="+Inf"}', values: '0+10x80' }
    alert_rule_test:
      - alertname: MeshmqSlowDisk
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'The disk of n1 takes 99.5ms for a write.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_bodies_missing{job="orders",instance="n1"}', values: '2x40' }
    alert_rule_test:
      - alertname: MeshmqMessagesMissing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n1, job: orders }
            exp_annotations: { summary: 'The node n1 lacks messages of 2 log entries, and no other node has sent them.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_stream_segments_incomplete{job="orders",instance="n1"}', values: '2x40' }
      - { series: 'meshmq_stream_segments_with_loss{job="orders",instance="n2"}', values: '1x40' }
    alert_rule_test:
      - alertname: MeshmqStreamPagesMissing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n1, job: orders }
            exp_annotations: { summary: 'The node n1 has 2 incomplete stream segments, and no other node has sent the missing pages.' }
      - alertname: MeshmqStreamPagesLost
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n2, job: orders }
            exp_annotations: { summary: 'No member has some pages of 1 segments of streams: the log of n2 names the files.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_cleaner_uncleanable_partitions{job="orders",instance="n1"}', values: '2x40' }
    alert_rule_test:
      - alertname: MeshmqCleanerFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: '2 partitions of compacted topics cannot be cleaned: the log of n1 says why.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_bodies_repaired_total{job="orders",instance="n1"}', values: '0x10 1x40' }
      - { series: 'meshmq_bodies_repaired_total{job="orders",instance="n2"}', values: '7x50' }
    alert_rule_test:
      - alertname: MeshmqDiskDamagesData
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'The node n1 had to fetch damaged messages from another node: check its disk.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_messages_refused_total{job="orders",instance="n1",code="QueueFull"}', values: '0+5x80' }
      - { series: 'meshmq_messages_received_total{job="orders",instance="n1"}', values: '0+100x80' }
      - { series: 'meshmq_messages_refused_total{job="other",instance="n1",code="QueueFull"}', values: '0x80' }
      - { series: 'meshmq_messages_received_total{job="other",instance="n1"}', values: '0+100x80' }
      - { series: 'meshmq_messages_refused_total{job="orders",instance="n1",code="Conflict"}', values: '0+50x80' }
    alert_rule_test:
      - alertname: MeshmqPublishesRefused
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: 'The cluster orders refuses 5% of the messages.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_publish_duration_seconds_bucket{job="orders",instance="n1",le="1"}', values: '0x80' }
      - { series: 'meshmq_publish_duration_seconds_bucket{job="orders",instance="n1",le="2.5"}', values: '0+10x80' }
      - { series: 'meshmq_publish_duration_seconds_bucket{job="orders",instance="n1",le="+Inf"}', values: '0+10x80' }
    alert_rule_test:
      - alertname: MeshmqSlowPublishes
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: 'The cluster orders takes 2.485s to confirm a publish.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_messages_failed_total{job="orders",instance="n1"}', values: '0+2x80' }
      - { series: 'meshmq_messages_failed_total{job="orders",instance="n2"}', values: '0+2x80' }
      - { series: 'meshmq_messages_delivered_total{job="orders",instance="n1"}', values: '0+100x80' }
      - { series: 'meshmq_messages_delivered_total{job="orders",instance="n2"}', values: '0+100x80' }
    alert_rule_test:
      - alertname: MeshmqHandlersFail
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: 'In the cluster orders, 2% of the deliveries fail.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_messages_failed_often_total{job="orders",instance="n1"}', values: '0x10 1x40' }
    alert_rule_test:
      - alertname: MeshmqFailsAgainAndAgain
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: 'Messages of the cluster orders fail repeatedly: set maxAttempts of their queue.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_dead_letters{job="orders",instance="n1"}', values: '3x40' }
      - { series: 'meshmq_dead_letters{job="orders",instance="n2"}', values: '3x40' }
    alert_rule_test:
      - alertname: MeshmqDeadLetters
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: '3 messages of the cluster orders are dead letters.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_queue_messages_ready{job="orders",instance="n1",queue="mails"}', values: '20000x40' }
      - { series: 'meshmq_queue_messages_ready{job="orders",instance="n2",queue="mails"}', values: '20000x40' }
      - { series: 'meshmq_queue_messages_ready{job="orders",instance="n1",others="true"}', values: '90000x40' }
    alert_rule_test:
      - alertname: MeshmqLongQueue
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, queue: mails }
            exp_annotations: { summary: '20k messages are ready in the queue mails.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_queue_oldest_message_age_seconds{job="orders",instance="n1",queue="mails"}', values: '3600x40' }
      - { series: 'meshmq_queue_oldest_message_age_seconds{job="orders",instance="n1",queue="meshmq.dead-letters"}', values: '90000x40' }
    alert_rule_test:
      - alertname: MeshmqOldMessages
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, queue: mails }
            exp_annotations: { summary: 'A message has waited for 1h 0m 0s in the queue mails.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_queue_messages_ready{job="orders",instance="n1",queue="mails"}', values: '7x100' }
      - { series: 'meshmq_queue_consumers{job="orders",instance="n1",queue="mails"}', values: '0x100' }
      - { series: 'meshmq_queue_messages_ready{job="orders",instance="n1",queue="jobs"}', values: '7x100' }
      - { series: 'meshmq_queue_consumers{job="orders",instance="n1",queue="jobs"}', values: '1x100' }
      - { series: 'meshmq_queue_messages_delivered_total{job="orders",instance="n1",queue="mails"}', values: '9x100' }
      - { series: 'meshmq_queue_receives{job="orders",instance="n1",queue="mails"}', values: '0x100' }
      - { series: 'meshmq_queue_messages_ready{job="orders",instance="n1",queue="popped"}', values: '7x100' }
      - { series: 'meshmq_queue_consumers{job="orders",instance="n1",queue="popped"}', values: '0x100' }
      - { series: 'meshmq_queue_messages_delivered_total{job="orders",instance="n1",queue="popped"}', values: '0x30 1x70' }
      - { series: 'meshmq_queue_messages_ready{job="orders",instance="n1",queue="long-job"}', values: '7x100' }
      - { series: 'meshmq_queue_consumers{job="orders",instance="n1",queue="long-job"}', values: '0x100' }
      - { series: 'meshmq_queue_receives{job="orders",instance="n1",queue="long-job"}', values: '1x100' }
    alert_rule_test:
      - alertname: MeshmqNoConsumers
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, queue: mails }
            exp_annotations: { summary: 'No consumer is attached for the 7 messages of the queue mails.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_queue_paused{job="orders",instance="n1",queue="mails"}', values: '1x300' }
      - { series: 'meshmq_queue_paused{job="orders",instance="n1",queue="jobs"}', values: '0x300' }
    alert_rule_test:
      - alertname: MeshmqQueuePaused
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, queue: mails }
            exp_annotations: { summary: 'The queue mails has been paused for more than an hour.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_stream_delayed_batches{job="orders",instance="n1"}', values: '800000x40' }
      - { series: 'meshmq_stream_delayed_batches_limit{job="orders",instance="n1"}', values: '1000000x40' }
      - { series: 'meshmq_stream_delayed_batches{job="orders",instance="n2"}', values: '800000x40' }
      - { series: 'meshmq_stream_delayed_batches_limit{job="orders",instance="n2"}', values: '1000000x40' }
      - { series: 'meshmq_stream_delayed_batches{job="mail",instance="n1"}', values: '799999x40' }
      - { series: 'meshmq_stream_delayed_batches_limit{job="mail",instance="n1"}', values: '1000000x40' }
      - { series: 'meshmq_stream_limit_usage_ratio{job="orders",instance="n1",stream="locks"}', values: '0.8x40' }
      - { series: 'meshmq_stream_limit_usage_ratio{job="orders",instance="n1",stream="marks"}', values: '0.79x40' }
      - { series: 'meshmq_stream_limit_usage_ratio{job="orders",instance="n1",stream="meshmq.keys"}', values: '0.8x40' }
      - { series: 'meshmq_limit{job="orders",instance="n1",limit="redisKeys"}', values: '100x40' }
      - { series: 'meshmq_limit_used{job="orders",instance="n1",limit="redisKeys"}', values: '80x40' }
      - { series: 'meshmq_limit{job="orders",instance="n1",limit="queues"}', values: '100x40' }
      - { series: 'meshmq_limit_used{job="orders",instance="n1",limit="queues"}', values: '79x40' }
      - { series: 'meshmq_user_quota{job="orders",instance="n1",user="shop",quota="diskBytes"}', values: '100x40' }
      - { series: 'meshmq_user_quota_used{job="orders",instance="n1",user="shop",quota="diskBytes"}', values: '80x40' }
      - { series: 'meshmq_user_quota{job="orders",instance="n1",user="shop",quota="queues"}', values: '0x40' }
      - { series: 'meshmq_user_quota_used{job="orders",instance="n1",user="shop",quota="queues"}', values: '1x40' }
      - { series: 'meshmq_redis_script_failures{job="orders",instance="n1",script="ab12",user="shop",key="jobs"}', values: '2x40' }
    alert_rule_test:
      - alertname: MeshmqScriptFails
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, script: ab12, user: shop, key: jobs }
            exp_annotations:
              summary: 'The Redis script ab12 of the user "shop" keeps exceeding a limit on the key "jobs". Raise redisScriptUnits or the heaps, as meshmq check health says.'
      - alertname: MeshmqUserNearQuota
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, user: shop, quota: diskBytes }
            exp_annotations: { summary: 'The user shop uses 80% of its quota diskBytes.' }
      - alertname: MeshmqNearLimit
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, limit: redisKeys }
            exp_annotations: { summary: 'The cluster orders uses 80% of its limit redisKeys.' }
      - alertname: MeshmqStoreNearLimit
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, stream: locks }
            exp_annotations: { summary: 'The store or stream locks uses 80% of its maxKeys or maxBytes.' }
      - alertname: MeshmqStreamsNearLimit
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: 'The streams of the cluster orders hold 80% of the batches at which delayed publishes to them fail.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_warnings{job="orders",instance="n1"}', values: '1x80' }
      - { series: 'meshmq_warnings{job="orders",instance="n2"}', values: '0x80' }
    alert_rule_test:
      - alertname: MeshmqWarnings
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'The node n1 has 1 warnings: see /readyz.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_failed_logins_total{job="orders",instance="n1"}', values: '0+2x80' }
      - { series: 'meshmq_failed_logins_total{job="other",instance="n1"}', values: '9x80' }
    alert_rule_test:
      - alertname: MeshmqFailedLogins
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: 'The cluster orders has refused 40 logins in 5 minutes.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_group_lag_seconds{job="orders",instance="n1",queue="s.slow"}', values: '3600x40' }
      - { series: 'meshmq_group_lag_seconds{job="orders",instance="n1",queue="s.fast"}', values: '1800x40' }
      - { series: 'meshmq_group_lag_seconds{job="orders",instance="n1",consumer_group="billing"}', values: '3600x40' }
      - { series: 'meshmq_group_blocked{job="orders",instance="n1",queue="s.slow"}', values: '1x40' }
      - { series: 'meshmq_group_missed_total{job="orders",instance="n1",queue="s.slow"}', values: '0x10 5x30' }
      - { series: 'meshmq_group_missed_total{job="orders",instance="n1",queue="s.fast"}', values: '7x40' }
      - { series: 'meshmq_group_missed_total{job="orders",instance="n1",consumer_group="billing"}', values: '0x10 5x30' }
    alert_rule_test:
      - alertname: MeshmqGroupLags
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, queue: s.slow }
            exp_annotations: { summary: 'The group s.slow is 1h 0m 0s behind its stream.' }
          - exp_labels: { severity: warning, job: orders, consumer_group: billing }
            exp_annotations: { summary: 'The group billing is 1h 0m 0s behind its stream.' }
      - alertname: MeshmqGroupBlocked
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, queue: s.slow }
            exp_annotations: { summary: 'The group s.slow is full of messages that wait for a key or a retry.' }
      - alertname: MeshmqGroupMissedMessages
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, job: orders, queue: s.slow }
            exp_annotations: { summary: 'Messages were removed from their stream before the group s.slow took them.' }
          - exp_labels: { severity: critical, job: orders, consumer_group: billing }
            exp_annotations: { summary: 'Messages were removed from their stream before the group billing took them.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_bucket_up{job="orders",instance="n1"}', values: '0x100' }
      - { series: 'meshmq_bucket_up{job="orders",instance="n2"}', values: '1x100' }
    alert_rule_test:
      - alertname: MeshmqBucketFails
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'n1 cannot use the bucket.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_bucket_damaged_objects{job="orders",instance="n1"}', values: '1x100' }
      - { series: 'meshmq_bucket_damaged_objects{job="orders",instance="n2"}', values: '0x100' }
    alert_rule_test:
      - alertname: MeshmqBucketObjectsDamaged
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n1, job: orders }
            exp_annotations: { summary: 'n1 has found missing or damaged objects in the bucket.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_bucket_waiting_bytes{job="orders",instance="n1"}', values: '6000000000x100' }
      - { series: 'meshmq_bucket_waiting_bytes{job="orders",instance="n2"}', values: '1000x100' }
    alert_rule_test:
      - alertname: MeshmqBucketUploadsLag
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'More than 5 GB of segments on n1 wait for their upload.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_bucket_borrowed_objects{job="orders",instance="n1"}', values: '1x100' }
      - { series: 'meshmq_bucket_borrowed_objects{job="orders",instance="n2"}', values: '0x100' }
    alert_rule_test:
      - alertname: MeshmqBucketObjectsBorrowed
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'n1 still depends on the objects of the cluster that was backed up.' }
  - interval: 15s
    input_series:
      - { series: 'meshmq_bucket_objects{job="orders",instance="n1"}', values: '9x100' }
      - { series: 'meshmq_bucket_objects{job="orders",instance="n2"}', values: '1x100' }
      - { series: 'meshmq_bucket_objects_limit{job="orders",instance="n1"}', values: '10x100' }
      - { series: 'meshmq_bucket_objects_limit{job="orders",instance="n2"}', values: '10x100' }
    alert_rule_test:
      - alertname: MeshmqBucketNearLimit
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, job: orders }
            exp_annotations: { summary: 'n1 counts more than 80 % of the most objects in the bucket.' }
  - interval: 1m
    input_series:
      - { series: 'meshmq_last_backup_timestamp_seconds{job="orders",instance="n1"}', values: '0x2300' }
      # The node n2 lags, and does not know of the newer backup.
      - { series: 'meshmq_last_backup_timestamp_seconds{job="nightly",instance="n1"}', values: '0x1439 86400x860' }
      - { series: 'meshmq_last_backup_timestamp_seconds{job="nightly",instance="n2"}', values: '0x2300' }
      - { series: 'meshmq_warnings{job="never",instance="n1"}', values: '0x2300' }
    alert_rule_test:
      - alertname: MeshmqBackupOverdue
        eval_time: 36h
      - alertname: MeshmqBackupOverdue
        eval_time: 37h
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: 'The last backup of the cluster orders was 1d 13h 0m 0s ago.' }
  - interval: 1m
    input_series:
      - { series: 'meshmq_requests_total{job="orders",instance="n1",pattern="price",outcome="answered"}', values: '0+90x30' }
      - { series: 'meshmq_requests_total{job="orders",instance="n2",pattern="price",outcome="timeout"}', values: '0+10x30' }
      - { series: 'meshmq_requests_total{job="orders",instance="n1",others="true",outcome="failed"}', values: '0+10x30' }
      - { series: 'meshmq_requests_total{job="orders",instance="n1",pattern="tail",outcome="cancelled"}', values: '0+10x30' }
      - { series: 'meshmq_requests_without_responder_total{job="orders",instance="n1"}', values: '0+1x30' }
      # A service was away for a moment.
      - { series: 'meshmq_requests_without_responder_total{job="restart",instance="n1"}', values: '0x14 50 90x14' }
    alert_rule_test:
      - alertname: MeshmqRequestsFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders, pattern: price }
            exp_annotations: { summary: '10% of the requests to price fail.' }
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: '100% of the requests to the other patterns fail.' }
      - alertname: MeshmqNoResponders
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations: { summary: 'Requests in the cluster orders keep finding no responder.' }
