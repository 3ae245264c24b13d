# promtool test rules alerts.test.yml
# In each test "a" has the fault and "b" comes close. The alert fires for "a" alone, and not before its time.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: NamesrvDown
    interval: 1m
    input_series:
      - {series: 'up{job="namesrv-a",instance="1"}', values: 0x30}
      - {series: 'up{job="namesrv-b",instance="1"}', values: 1 1 0 1x27}
    alert_rule_test: [{alertname: NamesrvDown, eval_time: 1m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvDown",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvAllDown
    interval: 1m
    input_series:
      - {series: 'up{job="namesrv-a",instance="1"}', values: 0x30}
      - {series: 'up{job="namesrv-b",instance="1"}', values: 0x30}
      - {series: 'up{job="namesrv-b",instance="2"}', values: 1x30}
    alert_rule_test: [{alertname: NamesrvAllDown, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvAllDown",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvInsufficientMembers
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_raft_is_voter{job="namesrv-a",instance="1"}', values: 1x30}
      - {series: 'rocketmq_namesrv_raft_voters{job="namesrv-a",instance="1"}', values: 3x30}
      - {series: 'rocketmq_namesrv_raft_is_voter{job="namesrv-a",instance="2"}', values: 0x30}
      - {series: 'rocketmq_namesrv_raft_voters{job="namesrv-a",instance="2"}', values: 3x30}
      - {series: 'rocketmq_namesrv_raft_is_voter{job="namesrv-b",instance="1"}', values: 1x30}
      - {series: 'rocketmq_namesrv_raft_voters{job="namesrv-b",instance="1"}', values: 3x30}
      - {series: 'rocketmq_namesrv_raft_is_voter{job="namesrv-b",instance="2"}', values: 1x30}
      - {series: 'rocketmq_namesrv_raft_voters{job="namesrv-b",instance="2"}', values: 3x30}
    alert_rule_test: [{alertname: NamesrvInsufficientMembers, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvInsufficientMembers",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvNoLeader
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_raft_has_leader{job="namesrv-a",instance="1"}', values: 0x30}
      - {series: 'rocketmq_namesrv_raft_has_leader{job="namesrv-b",instance="1"}', values: 0x30}
      - {series: 'rocketmq_namesrv_raft_is_voter{job="namesrv-a",instance="1"}', values: 1x30}
      - {series: 'rocketmq_namesrv_raft_is_voter{job="namesrv-b",instance="1"}', values: 0x30}
    alert_rule_test: [{alertname: NamesrvNoLeader, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvNoLeader",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvFrequentLeaderChanges
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_raft_leader_changes_total{job="namesrv-a",instance="1"}', values: 1+1x30}
      - {series: 'rocketmq_namesrv_raft_leader_changes_total{job="namesrv-b",instance="1"}', values: 1x8 2 3 1 2x20}
    alert_rule_test: [{alertname: NamesrvFrequentLeaderChanges, eval_time: 4m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvFrequentLeaderChanges",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvNotReady
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_ready{job="namesrv-a",instance="1"}', values: 0x30}
      - {series: 'rocketmq_namesrv_ready{job="namesrv-b",instance="1"}', values: 1x16 0 0 0 0 1x9}
    alert_rule_test: [{alertname: NamesrvNotReady, eval_time: 4m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvNotReady",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvMemberBehind
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_lag_seconds{job="namesrv-a",instance="1"}', values: 4+60x30}
      - {series: 'rocketmq_namesrv_lag_seconds{job="namesrv-b",instance="1"}', values: 1x30}
    alert_rule_test: [{alertname: NamesrvMemberBehind, eval_time: 1m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvMemberBehind",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvStateDiverged
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_state_diverged{job="namesrv-a",instance="1"}', values: 0 1x29}
      - {series: 'rocketmq_namesrv_state_diverged{job="namesrv-b",instance="1"}', values: 0x30}
    alert_rule_test: [{alertname: NamesrvStateDiverged, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvStateDiverged",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvProposalsFailing
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_raft_proposals_failed_total{job="namesrv-a",instance="1"}', values: 0+2x30}
      - {series: 'rocketmq_namesrv_raft_proposals_failed_total{job="namesrv-b",instance="1"}', values: 0x17 9x12}
    alert_rule_test: [{alertname: NamesrvProposalsFailing, eval_time: 9m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvProposalsFailing",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvSlowLogSync
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_raft_log_sync_duration_seconds_bucket{job="namesrv-a",instance="1",le="0.1"}', values: 0+90x30}
      - {series: 'rocketmq_namesrv_raft_log_sync_duration_seconds_bucket{job="namesrv-a",instance="1",le="0.25"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_raft_log_sync_duration_seconds_bucket{job="namesrv-a",instance="1",le="+Inf"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_raft_log_sync_duration_seconds_bucket{job="namesrv-b",instance="1",le="0.1"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_raft_log_sync_duration_seconds_bucket{job="namesrv-b",instance="1",le="0.25"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_raft_log_sync_duration_seconds_bucket{job="namesrv-b",instance="1",le="+Inf"}', values: 0+100x30}
    alert_rule_test: [{alertname: NamesrvSlowLogSync, eval_time: 9m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvSlowLogSync",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvSlowPeer
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_peer_round_trip_seconds_bucket{job="namesrv-a",instance="1",peer="2",le="0.05"}', values: 0+90x30}
      - {series: 'rocketmq_namesrv_peer_round_trip_seconds_bucket{job="namesrv-a",instance="1",peer="2",le="0.1"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_peer_round_trip_seconds_bucket{job="namesrv-a",instance="1",peer="2",le="+Inf"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_peer_round_trip_seconds_bucket{job="namesrv-b",instance="1",peer="2",le="0.05"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_peer_round_trip_seconds_bucket{job="namesrv-b",instance="1",peer="2",le="0.1"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_peer_round_trip_seconds_bucket{job="namesrv-b",instance="1",peer="2",le="+Inf"}', values: 0+100x30}
    alert_rule_test: [{alertname: NamesrvSlowPeer, eval_time: 9m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvSlowPeer",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvLateTimers
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_raft_tick_lateness_seconds_bucket{job="namesrv-a",instance="1",le="0.1"}', values: 0+90x30}
      - {series: 'rocketmq_namesrv_raft_tick_lateness_seconds_bucket{job="namesrv-a",instance="1",le="0.25"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_raft_tick_lateness_seconds_bucket{job="namesrv-a",instance="1",le="+Inf"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_raft_tick_lateness_seconds_bucket{job="namesrv-b",instance="1",le="0.1"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_raft_tick_lateness_seconds_bucket{job="namesrv-b",instance="1",le="0.25"}', values: 0+100x30}
      - {series: 'rocketmq_namesrv_raft_tick_lateness_seconds_bucket{job="namesrv-b",instance="1",le="+Inf"}', values: 0+100x30}
    alert_rule_test: [{alertname: NamesrvLateTimers, eval_time: 9m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvLateTimers",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvDiskSpaceLow
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_disk_free_bytes{job="namesrv-a",instance="1"}', values: 900000000x30}
      - {series: 'rocketmq_namesrv_disk_free_bytes{job="namesrv-b",instance="1"}', values: 900000000x30}
      - {series: 'rocketmq_namesrv_disk_size_bytes{job="namesrv-a",instance="1"}', values: 9000000000x30}
      - {series: 'rocketmq_namesrv_disk_size_bytes{job="namesrv-b",instance="1"}', values: 1000000000x30}
    alert_rule_test: [{alertname: NamesrvDiskSpaceLow, eval_time: 4m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvDiskSpaceLow",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvStateNearLimit
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_state_bytes{job="namesrv-a",instance="1"}', values: 81x30}
      - {series: 'rocketmq_namesrv_state_bytes{job="namesrv-b",instance="1"}', values: 79x30}
      - {series: 'rocketmq_namesrv_state_limit_bytes{job="namesrv-a",instance="1"}', values: 100x30}
      - {series: 'rocketmq_namesrv_state_limit_bytes{job="namesrv-b",instance="1"}', values: 100x30}
    alert_rule_test: [{alertname: NamesrvStateNearLimit, eval_time: 4m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvStateNearLimit",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvConnectionsNearLimit
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_connections_open{job="namesrv-a",instance="1"}', values: 81x30}
      - {series: 'rocketmq_namesrv_connections_open{job="namesrv-b",instance="1"}', values: 79x30}
      - {series: 'rocketmq_namesrv_connections_max{job="namesrv-a",instance="1"}', values: 100x30}
      - {series: 'rocketmq_namesrv_connections_max{job="namesrv-b",instance="1"}', values: 100x30}
    alert_rule_test: [{alertname: NamesrvConnectionsNearLimit, eval_time: 4m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvConnectionsNearLimit",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvRequestsFailing
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_responses_total{job="namesrv-a",instance="1",result="2"}', values: 0+2x30}
      - {series: 'rocketmq_namesrv_responses_total{job="namesrv-b",instance="1",result="2"}', values: 0x30}
      - {series: 'rocketmq_namesrv_responses_total{job="namesrv-a",instance="1",result="17"}', values: 0+90x30}
      - {series: 'rocketmq_namesrv_responses_total{job="namesrv-b",instance="1",result="17"}', values: 0+90x30}
    alert_rule_test: [{alertname: NamesrvRequestsFailing, eval_time: 9m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvRequestsFailing",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvBrokersKept
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_eviction_guard_held{job="namesrv-a",instance="1"}', values: 4x30}
      - {series: 'rocketmq_namesrv_eviction_guard_held{job="namesrv-b",instance="1"}', values: 0x30}
    alert_rule_test: [{alertname: NamesrvBrokersKept, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvBrokersKept",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvBrokersExpiring
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_brokers_removed_total{job="namesrv-a",instance="1",cause="expired"}', values: 0+1x30}
      - {series: 'rocketmq_namesrv_brokers_removed_total{job="namesrv-b",instance="1",cause="disconnected"}', values: 0+1x30}
    alert_rule_test: [{alertname: NamesrvBrokersExpiring, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvBrokersExpiring",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvBrokerWithoutMaster
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_broker_names_without_master{job="namesrv-a",instance="1"}', values: 1x30}
      - {series: 'rocketmq_namesrv_broker_names_without_master{job="namesrv-b",instance="1"}', values: 1x30}
      - {series: 'rocketmq_namesrv_broker_names_without_master{job="namesrv-b",instance="2"}', values: 0x30}
    alert_rule_test: [{alertname: NamesrvBrokerWithoutMaster, eval_time: 1m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvBrokerWithoutMaster",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvGroupWithoutMaster
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-a",instance="1",problem="no_master"}', values: 1x30}
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-b",instance="1",problem="no_master"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvGroupWithoutMaster, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvGroupWithoutMaster",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvGroupSingleCopy
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-a",instance="1",problem="single_copy"}', values: 1x30}
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-b",instance="1",problem="single_copy"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvGroupSingleCopy, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvGroupSingleCopy",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvUncleanElection
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-a",instance="1",problem="unclean_election"}', values: 1x30}
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-b",instance="1",problem="unclean_election"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvUncleanElection, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvUncleanElection",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvFailoverSuspended
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-a",instance="1",problem="failover_suspended"}', values: 1x30}
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-b",instance="1",problem="failover_suspended"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvFailoverSuspended, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvFailoverSuspended",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvBrokersRefused
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-a",instance="1",problem="refused_brokers"}', values: 1x30}
      - {series: 'rocketmq_namesrv_controller_problem_groups{job="namesrv-b",instance="1",problem="refused_brokers"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvBrokersRefused, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvBrokersRefused",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvBrokerRefused
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-a",instance="1",mark="refused"}', values: 1x30}
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-b",instance="1",mark="refused"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvBrokerRefused, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvBrokerRefused",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvBrokerLost
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-a",instance="1",mark="lost"}', values: 1x30}
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-b",instance="1",mark="lost"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvBrokerLost, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvBrokerLost",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvReplicaLost
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-a",instance="1",mark="replica_lost"}', values: 1x30}
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-b",instance="1",mark="replica_lost"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvReplicaLost, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvReplicaLost",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvSlaveLacksTopics
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-a",instance="1",mark="uncopied_topics"}', values: 1x30}
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-b",instance="1",mark="uncopied_topics"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvSlaveLacksTopics, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvSlaveLacksTopics",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvAddressClash
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-a",instance="1",mark="address_clash"}', values: 1x30}
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-b",instance="1",mark="address_clash"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvAddressClash, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvAddressClash",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvDrainForgotten
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-a",instance="1",mark="drained"}', values: 1x410}
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-b",instance="1",mark="drained"}', values: 0x60 1x350}
    alert_rule_test: [{alertname: NamesrvDrainForgotten, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvDrainForgotten",alertstate="firing"})
        eval_time: 400m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvTopicUnwritable
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_topics_unwritable{job="namesrv-a",instance="1",scope="zone"}', values: 1x30}
      - {series: 'rocketmq_namesrv_topics_unwritable{job="namesrv-b",instance="1",scope="zone"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvTopicUnwritable, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvTopicUnwritable",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvCertificateExpiring
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_credential_problems{job="namesrv-a",instance="1"}', values: 1x30}
      - {series: 'rocketmq_namesrv_credential_problems{job="namesrv-b",instance="1"}', values: 1 0x29}
    alert_rule_test: [{alertname: NamesrvCertificateExpiring, eval_time: 0m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvCertificateExpiring",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvBackupTooOld
    interval: 1m
    input_series:
      # The job stops after one backup. The only node restarts at 100m, and exports zeros until it has its tables.
      - {series: 'rocketmq_namesrv_backup_max_age_seconds{job="namesrv-a",instance="1"}', values: 3600x99 stale _x9 0 0 3600x70}
      - {series: 'rocketmq_namesrv_backup_stored_timestamp_seconds{job="namesrv-a",instance="1"}', values: 60x99 stale _x9 0 0 60x70}
      # Backups succeed. Node 1 restarts with old tables, and node 2 is cut off with an old timestamp.
      - {series: 'rocketmq_namesrv_backup_max_age_seconds{job="namesrv-b",instance="1"}', values: 3600x89 stale _x3 3600x90}
      - {series: 'rocketmq_namesrv_backup_stored_timestamp_seconds{job="namesrv-b",instance="1"}', values: 0+60x89 stale _x3 60x17 6720+60x70}
      - {series: 'rocketmq_namesrv_backup_max_age_seconds{job="namesrv-b",instance="2"}', values: 3600x180}
      - {series: 'rocketmq_namesrv_backup_stored_timestamp_seconds{job="namesrv-b",instance="2"}', values: 60x180}
      # No scheduled backups.
      - {series: 'rocketmq_namesrv_backup_max_age_seconds{job="namesrv-c",instance="1"}', values: 0x180}
      - {series: 'rocketmq_namesrv_backup_stored_timestamp_seconds{job="namesrv-c",instance="1"}', values: 0x180}
      # A job that never succeeds starts at 80m, and the alert is disabled at 120m.
      - {series: 'rocketmq_namesrv_backup_max_age_seconds{job="namesrv-d",instance="1"}', values: 0x79 3600x39 0x60}
      - {series: 'rocketmq_namesrv_backup_stored_timestamp_seconds{job="namesrv-d",instance="1"}', values: 0x180}
    alert_rule_test: [{alertname: NamesrvBackupTooOld, eval_time: 76m, exp_alerts: []}]
    promql_expr_test:
      # Only these ever fire, and "a" does so in each of the 100 minutes, through its restart.
      - expr: count by (job) (count_over_time(ALERTS{alertname="NamesrvBackupTooOld",alertstate="firing"}[3h]))
        eval_time: 176m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}, {labels: '{job="namesrv-d"}', value: 1}]
      - expr: sum(count_over_time(ALERTS{alertname="NamesrvBackupTooOld",alertstate="firing",job="namesrv-a"}[3h]))
        eval_time: 176m
        exp_samples: [{labels: '{}', value: 100}]
      - expr: count by (job) (ALERTS{alertname="NamesrvBackupTooOld"})
        eval_time: 150m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]

  - name: NamesrvAlert
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_alerts{job="namesrv-a",instance="1",code="link-to-node"}', values: 1x30}
      - {series: 'rocketmq_namesrv_alerts{job="namesrv-a",instance="1",code="of-a-later-release"}', values: 1x30}
      - {series: 'up{job="namesrv-a",instance="2"}', values: 1x30}
      # A slow rolling restart, and an alert that has a rule of its own.
      - {series: 'rocketmq_namesrv_alerts{job="namesrv-b",instance="1",code="link-to-node"}', values: 1x10 0x19}
      - {series: 'rocketmq_namesrv_alerts{job="namesrv-b",instance="1",code="unreached"}', values: 1x10 0x19}
      - {series: 'up{job="namesrv-b",instance="2"}', values: 0x4 1x25}
      - {series: 'up{job="namesrv-b",instance="3"}', values: 1x5 0x3 1x20}
      - {series: 'rocketmq_namesrv_alerts{job="namesrv-b",instance="1",code="disk-space"}', values: 1x30}
      # A node that is down hides no other alert.
      - {series: 'rocketmq_namesrv_alerts{job="namesrv-c",instance="1",code="disk"}', values: 1x30}
      - {series: 'up{job="namesrv-c",instance="2"}', values: 0x30}
    alert_rule_test: [{alertname: NamesrvAlert, eval_time: 2m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (count_over_time(ALERTS{alertname="NamesrvAlert",alertstate="firing"}[30m]))
        eval_time: 25m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 2}, {labels: '{job="namesrv-c"}', value: 1}]

  - name: NamesrvBrokerConflict
    interval: 1m
    input_series:
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-a",instance="1",mark="conflict"}', values: 1x30}
      - {series: 'rocketmq_namesrv_broker_names_marked{job="namesrv-b",instance="1",mark="drained"}', values: 1x30}
    alert_rule_test: [{alertname: NamesrvBrokerConflict, eval_time: 1m, exp_alerts: []}]
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="NamesrvBrokerConflict",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="namesrv-a"}', value: 1}]
