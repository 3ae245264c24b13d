# Alert rules for Prometheus. Scrape each cluster as one job with "namesrv" in its name (docs/monitoring.md).
groups:
  - name: raft-namesrv
    rules:
      - alert: NamesrvDown
        expr: |
          up{job=~".*namesrv.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: "Start the node. If its data is lost, see docs/runbooks/members.md."

      - alert: NamesrvAllDown
        expr: |
          max by (job) (up{job=~".*namesrv.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} answers."
          description: "Start the nodes. Clients keep the routes that they have; new clients get none."

      - alert: NamesrvInsufficientMembers
        expr: |
          sum by (job) (rocketmq_namesrv_raft_is_voter) < floor(max by (job) (rocketmq_namesrv_raft_voters) / 2) + 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No majority of the voters of {{ $labels.job }} is up."
          description: "Start the missing nodes, or see docs/runbooks/lost-quorum.md."

      - alert: NamesrvNoLeader
        expr: |
          rocketmq_namesrv_raft_has_leader == 0 and rocketmq_namesrv_raft_is_voter == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader, so it refuses writes and its routes may be stale."
          description: "Check that the nodes reach each other; see docs/runbooks/lost-quorum.md."

      - alert: NamesrvFrequentLeaderChanges
        expr: |
          max by (job) (increase(rocketmq_namesrv_raft_leader_changes_total[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} changed more than five times in 15 minutes."
          description: "Look at tick lateness, log syncs and round trips on the dashboard."

      - alert: NamesrvNotReady
        expr: |
          rocketmq_namesrv_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes no clients."
          description: "GET /readyz at the node says why."

      - alert: NamesrvMemberBehind
        expr: |
          rocketmq_namesrv_lag_seconds > 3
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not keep up with the leader."
          description: "Check its disk and its link to the leader; see docs/runbooks/slow-node.md."

      - alert: NamesrvStateDiverged
        expr: |
          rocketmq_namesrv_state_diverged > 0
        labels: {severity: critical}
        annotations:
          summary: "The tables of {{ $labels.instance }} differ from those of another node."
          description: "Keep both data directories, then replace the node that disagrees with the majority; see docs/runbooks/members.md."

      - alert: NamesrvProposalsFailing
        expr: |
          rate(rocketmq_namesrv_raft_proposals_failed_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes through {{ $labels.instance }} keep failing."
          description: "raft-namesrv status names the cause."

      - alert: NamesrvSlowLogSync
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(rocketmq_namesrv_raft_log_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of the log syncs of {{ $labels.instance }} take over 100 ms."
          description: "Give the data directory a faster disk, or one of its own."

      - alert: NamesrvSlowPeer
        expr: |
          histogram_quantile(0.99, sum by (job, instance, peer, le) (rate(rocketmq_namesrv_peer_round_trip_seconds_bucket[5m]))) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.peer }} takes over 50 ms for more than 1% of the heartbeats of {{ $labels.instance }}."
          description: "Check the network between the two, and their processors. For distant sites, raise the threshold of this rule."

      - alert: NamesrvLateTimers
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(rocketmq_namesrv_raft_tick_lateness_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The timers of {{ $labels.instance }} are late, which can cause elections."
          description: "Give the process more processor time; check the limit of its container."

      - alert: NamesrvDiskSpaceLow
        expr: |
          rocketmq_namesrv_disk_free_bytes < 2^30 and rocketmq_namesrv_disk_free_bytes < rocketmq_namesrv_disk_size_bytes / 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
          description: "Make room before the node refuses writes."

      - alert: NamesrvStateNearLimit
        expr: |
          rocketmq_namesrv_state_bytes / rocketmq_namesrv_state_limit_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The tables of {{ $labels.instance }} take more than 80% of stateBytesMax."
          description: "Delete unused topics or KV entries, or raise the limit on all nodes."

      - alert: NamesrvConnectionsNearLimit
        expr: |
          rocketmq_namesrv_connections_open / rocketmq_namesrv_connections_max > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has more than 80% of the connections that it accepts."
          description: "Raise connectionsMax and the limit of open files."

      - alert: NamesrvRequestsFailing
        expr: |
          sum by (job, instance) (rate(rocketmq_namesrv_responses_total{result=~"1|2"}[5m]))
            / sum by (job, instance) (rate(rocketmq_namesrv_responses_total[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers more than 1% of its requests with SYSTEM_ERROR or SYSTEM_BUSY."
          description: "The dashboard shows which requests fail and which budget is full."

      - alert: NamesrvBrokersKept
        expr: |
          max by (job) (rocketmq_namesrv_eviction_guard_held) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Most brokers of {{ $labels.job }} vanished at once; the mass eviction guard keeps some in the routes."
          description: "See docs/runbooks/kept-brokers.md."

      - alert: NamesrvBrokersExpiring
        expr: |
          max by (job) (increase(rocketmq_namesrv_brokers_removed_total{cause="expired"}[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "Brokers of {{ $labels.job }} keep missing their heartbeats."
          description: "raft-namesrv why BROKER shows when; check those brokers for long pauses."

      - alert: NamesrvBrokerWithoutMaster
        expr: |
          min by (job) (rocketmq_namesrv_broker_names_without_master) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A broker name of {{ $labels.job }} has only slaves, so it takes no messages."
          description: "raft-namesrv brokers shows which one lacks id 0; start its master. In controller mode, read raft-namesrv controller status first."

      - alert: NamesrvBrokerRefused
        expr: |
          max by (job) (rocketmq_namesrv_broker_names_marked{mark="refused"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A running broker of {{ $labels.job }} lacks the permission to register, so it leaves the routes."
          description: "raft-namesrv status shows its name and the reason; correct its credentials, or the users and access settings."

      - alert: NamesrvBrokerLost
        expr: |
          max by (job) (rocketmq_namesrv_broker_names_marked{mark="lost"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A broker name of {{ $labels.job }} is lost, and its queues have left the routes."
          description: "raft-namesrv status shows its name and last address; start it, unless it is marked as refused."

      - alert: NamesrvReplicaLost
        expr: |
          max by (job) (rocketmq_namesrv_broker_names_marked{mark="replica_lost"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A master of {{ $labels.job }} has lost a slave, and may refuse sends."
          description: "raft-namesrv status shows its name and last address; start it, unless it is marked as refused."

      - alert: NamesrvAddressClash
        expr: |
          max by (job) (rocketmq_namesrv_broker_names_marked{mark="address_clash"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A view of {{ $labels.job }} maps two brokers to one address, so it applies to neither."
          description: "raft-namesrv brokers shows them; map each to its own port."

      - alert: NamesrvBrokerConflict
        expr: |
          max by (job) (rocketmq_namesrv_broker_names_marked{mark="conflict"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Two brokers of {{ $labels.job }} keep displacing each other in the routes."
          description: "raft-namesrv status names both, and the setting to change."

      - alert: NamesrvDrainForgotten
        expr: |
          max by (job) (rocketmq_namesrv_broker_names_marked{mark="drained"}) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "A broker name of {{ $labels.job }} has been drained for six hours."
          description: "raft-namesrv brokers shows which one; undrain it when the work is done."

      - alert: NamesrvTopicUnwritable
        expr: |
          max by (job) (rocketmq_namesrv_topics_unwritable) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Producers of {{ $labels.job }} have no writable queue of a topic."
          description: "raft-namesrv status names the topics and zones, and raft-namesrv why TOPIC the cause."

      - alert: NamesrvCertificateExpiring
        expr: |
          rocketmq_namesrv_credential_problems > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires soon, or its credentials failed to reload."
          description: "raft-namesrv alerts names the file. Replace it; no restart is needed."

      - alert: NamesrvGroupWithoutMaster
        expr: |
          max by (job) (rocketmq_namesrv_controller_problem_groups{problem="no_master"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A controlled broker group of {{ $labels.job }} has no living master."
          description: "raft-namesrv controller status says why. If the last master's disk or power has failed, stop its slaves before you start it, and start them right after it."

      - alert: NamesrvGroupSingleCopy
        expr: |
          max by (job) (rocketmq_namesrv_controller_problem_groups{problem="single_copy"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A controlled broker group of {{ $labels.job }} has only its master in sync, so it cannot fail over."
          description: "raft-namesrv controller status shows the lag of each replica. mqadmin cleanBrokerMetadata -a NODE_ADDRESS -c CLUSTER -bn NAME -b ID removes one that is gone for good."

      - alert: NamesrvSlaveLacksTopics
        expr: |
          max by (job) (rocketmq_namesrv_broker_names_marked{mark="uncopied_topics"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A slave of {{ $labels.job }} fails to copy its master's topics, so a failover to it would hide their messages."
          description: "raft-namesrv controller status names the replica, the topics and the known causes."

      - alert: NamesrvUncleanElection
        expr: |
          max by (job) (rocketmq_namesrv_controller_problem_groups{problem="unclean_election"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A master of {{ $labels.job }} won an unclean election; messages may be lost."
          description: "raft-namesrv why BROKER shows the offsets of the candidates."

      - alert: NamesrvFailoverSuspended
        expr: |
          max by (job) (rocketmq_namesrv_controller_problem_groups{problem="failover_suspended"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A controlled broker group of {{ $labels.job }} gets no automatic failover."
          description: "raft-namesrv controller status says why."

      - alert: NamesrvBrokersRefused
        expr: |
          max by (job) (rocketmq_namesrv_controller_problem_groups{problem="refused_brokers"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The controller of {{ $labels.job }} refuses brokers that it does not know."
          description: "See docs/runbooks/repair-group.md."

      # Every alert of `status` that has no rule above, including those of later releases. While a node is down, the others'
      # alerts about reaching it would only repeat NamesrvDown.
      - alert: NamesrvAlert
        expr: |
          rocketmq_namesrv_alerts{code!~"leader-changes|no-leader|state-mismatch|state-limit|disk-space|connection-limit|credentials-.*|eviction-guard|no-master|single-copy|unclean-election|failover-suspended|refused-brokers"} > 0
            unless (rocketmq_namesrv_alerts{code=~"link-to-node|unreached"} and on (job) up == 0)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the alert {{ $labels.code }}."
          description: "raft-namesrv alerts says what is wrong; see docs/runbooks/alerts.md."

      # Silent until `backup --alert-after` has run. The ranges bridge restarts, during which a node exports nothing or old values.
      - alert: NamesrvBackupTooOld
        expr: |
          time() - max by (job) (max_over_time(rocketmq_namesrv_backup_stored_timestamp_seconds[30m]))
            > (max by (job) (max_over_time(rocketmq_namesrv_backup_max_age_seconds[30m])) > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The scheduled backup of {{ $labels.job }} is overdue."
          description: "Read the log of the timer's service or of the CronJob; see docs/runbooks/backup.md."
