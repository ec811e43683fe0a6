# Prometheus alert rules for Warren. They need only /metrics. See docs/operating/monitoring.md.
groups:
  - name: warren
    rules:
      - alert: WarrenNodeDown
        expr: up == 0 and on (job, instance) max_over_time(warren_build_info[1d])
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: Check the process and its log.

      - alert: WarrenMemberUnreachable
        expr: rabbitmq_unreachable_cluster_peers_count > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} cannot reach all members of its cluster.
          description: Run warrenctl cluster_status.

      - alert: WarrenNoMetadataLeader
        expr: warren_metadata_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Declarations and failover do not work on {{ $labels.instance }}.
          description: Start a majority of the disc nodes, or repair the network between them.

      - alert: WarrenQueuesUnavailable
        expr: warren_unavailable_queues > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} cannot reach the leaders of some queues.
          description: Run warrenctl list_queues name state, and start the missing nodes.

      - alert: WarrenQueuesUnderReplicated
        expr: warren_queue_under_replicated > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Queues on {{ $labels.instance }} have replicas that are not in sync.
          description: Start the missing nodes, or run warrenctl sync_queue.

      - alert: WarrenQueueHeldBack
        expr: warren_queue_held_back > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Queues on {{ $labels.instance }} deliver no new messages, because they have too many delayed messages or groups.
          description: Run warrenctl list_queues name held_by messages_delayed messages_blocked, and explain the largest queue.

      - alert: WarrenMemoryAlarm
        expr: rabbitmq_alarms_memory_used_watermark == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A memory alarm blocks the publishers of {{ $labels.instance }}.
          description: Run warrenctl list_queues name memory, or raise vm_memory_high_watermark.

      - alert: WarrenDiskAlarm
        expr: rabbitmq_alarms_free_disk_space_watermark == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A disk alarm blocks the publishers of {{ $labels.instance }}.
          description: Free disk space, or consume or purge long queues.

      - alert: WarrenDiskFillsUp
        expr: predict_linear(rabbitmq_disk_space_available_bytes[1h], 4 * 3600) < rabbitmq_disk_space_available_limit_bytes
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} will reach its limit within four hours.
          description: Run warrenctl list_queues name message_bytes.

      - alert: WarrenFileDescriptorsLow
        expr: rabbitmq_process_open_fds / rabbitmq_process_max_fds > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} uses more than 80 % of its file descriptors.
          description: Look for clients that leak connections, or raise the limit of the process.

      - alert: WarrenEventLoopSaturated
        expr: rate(warren_event_loop_busy_seconds_total[5m]) > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The event loop of {{ $labels.instance }} is busy more than 90 % of the time.
          description: Spread queue leaders and clients over more nodes.

      - alert: WarrenSlowDisk
        expr: histogram_quantile(0.99, rate(warren_commit_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Commits on {{ $labels.instance }} take more than 0.5 s and delay confirms.
          description: Check the disk and the other programs that use it.

      - alert: WarrenPublishersThrottled
        expr: warren_throttled_publishers{reason="flow"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Flow control pauses publishers on {{ $labels.instance }}.
          description: Run warrenctl explain connection NAME.

      # The oldest message ages almost as fast as time passes, and clients are the cause, not a pause, a rate or a retry.
      # Queues of dead letters, delays and offline sessions need no consumers. Silence it for others that keep messages.
      # The job warren-queues names each queue. Without it, the alert sees only the oldest message of each node.
      - alert: WarrenQueueStandsStill
        expr: >-
          (max_over_time(warren_detailed_queue_oldest_message_age_seconds[5m])
          - max_over_time(warren_detailed_queue_oldest_message_age_seconds[5m] offset 15m) > 720
          and warren_detailed_queue_standstill_seconds > 720)
          or
          (max_over_time(warren_queue_oldest_message_age_seconds[5m])
          - max_over_time(warren_queue_oldest_message_age_seconds[5m] offset 15m) > 720
          and warren_queue_standstill_seconds > 720
          unless on (instance) warren_detailed_queue_oldest_message_age_seconds)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The oldest message of {{ with $labels.queue }}queue {{ . }}{{ else }}a queue{{ end }} on {{ $labels.instance }} does not move.
          description: Its consumers are missing, stuck, or keep requeueing it. Run warrenctl explain queue NAME.

      - alert: WarrenUnroutableMessages
        expr: increase(rabbitmq_global_messages_unroutable_dropped_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} drops messages that match no queue.
          description: Check the bindings with warrenctl explain route.

      - alert: WarrenDeadLettersWait
        expr: warren_queue_dead_letters_wait_seconds >= 3600
        labels: { severity: warning }
        annotations:
          summary: Dead letters on {{ $labels.instance }} have waited for an hour.
          description: >-
            Run warrenctl explain cluster. Give them a queue with room, or drop them with the policy key
            dead-letter-strategy set to at-most-once.

      - alert: WarrenDeadLettersLost
        expr: increase(warren_queue_dead_letters_lost_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Dead letters on {{ $labels.instance }} reach no queue.
          description: Run warrenctl list_queues name total_dead_letters_lost.

      - alert: WarrenDeliveryLimitDrops
        expr: increase(warren_queue_dropped_delivery_limit_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Queues on {{ $labels.instance }} drop messages at their delivery limit.
          description: Run warrenctl list_queues name drops, and give these queues a dead-letter exchange.

      - alert: WarrenRejectedMessagesDropped
        expr: increase(warren_queue_dropped_rejected_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Queues on {{ $labels.instance }} drop messages that consumers reject.
          description: Run warrenctl list_queues name drops, and then warrenctl explain queue NAME.

      # Somebody has asked for the following drops. Do not route the severity info to a pager.
      - alert: WarrenMessagesExpired
        expr: increase(warren_queue_dropped_expired_total[5m]) > 0 or increase(warren_queue_dropped_queue_expired_total[5m]) > 0
        labels: { severity: info }
        annotations:
          summary: Messages on {{ $labels.instance }} expire, or their queues do.
          description: The log names the queues.

      - alert: WarrenLengthLimitDrops
        expr: increase(warren_queue_dropped_maxlen_total[5m]) > 0 or increase(warren_queue_dropped_refused_total[5m]) > 0
        labels: { severity: info }
        annotations:
          summary: Full queues on {{ $labels.instance }} drop or refuse messages.
          description: Run warrenctl list_queues name drops.

      - alert: WarrenMessagesRemoved
        expr: increase(warren_queue_dropped_purged_total[5m]) > 0 or increase(warren_queue_dropped_removed_total[5m]) > 0 or increase(warren_queue_dropped_queue_deleted_total[5m]) > 0
        labels: { severity: info }
        annotations:
          summary: Messages on {{ $labels.instance }} were purged, removed, or deleted with their queue.
          description: The log names the queues.

      - alert: WarrenTaskNotRunning
        expr: sum without (state) (warren_tasks{state!="running"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} reports a task of a plugin that is not running.
          description: Run warrenctl list_tasks --global.

      - alert: WarrenTaskDropping
        expr: warren_dropping_tasks > 0
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} nacks messages, because the queue of a task is full.
          description: Run warrenctl explain cluster.

      - alert: WarrenStaleMqttSessions
        expr: warren_mqtt_stale_queues > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} collects messages for MQTT clients that have been offline for a week.
          description: >-
            Run warrenctl list_mqtt_sessions --offline-for 7d. Remove the sessions with delete_mqtt_sessions,
            or let them expire with mqtt.max_session_expiry_interval_seconds.

      - alert: WarrenStandbyLags
        expr: warren_standby_lag_seconds > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} knows of no copy on the standby that is younger than a minute.
          description: Run warrenctl standby status on the standby.

      - alert: WarrenStandbySkipsQueues
        expr: warren_standby_skipped_queues > 0
        labels: { severity: warning }
        annotations:
          summary: The standby leaves out queues that are down, according to {{ $labels.instance }}.
          description: Run warrenctl standby status on the standby.

      - alert: WarrenBothSitesActive
        expr: warren_standby_other_site_active == 1 and ignoring (role) warren_standby_role{role="active"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The site of {{ $labels.instance }} and the other site both serve clients.
          description: Run warrenctl standby status on both.

      - alert: WarrenLoginsRefused
        expr: rate(rabbitmq_auth_attempts_failed_total[5m]) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} refuses many logins.
          description: Find the users and addresses in the log.

      - alert: WarrenWarning
        expr: warren_warnings > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has a warning, such as a certificate that expires soon.
          description: Run warrenctl status.
