//! The public paths of `storage`, by module.

mod root {
    use storage::{
        At, Change, ClusterVersion, Command, LogId, Outcome, Position, RouteInfo, Settings, Vote, backup,
        cluster_version, command, directory, disk, entry, files, format, limits, log, log_id, log_place,
        marker, outcome, position, removed, route_info, runtime, settings, snapshots, split_mix, user,
    };

    fields!(At: term, index, number);
    items!(At: position);
    variants!(Change: RegisterBroker { 0 }, RemoveBrokers { 0 }, RegisterTopic { 0 }, DeleteTopic { 0 },
        SetWritePermission { 0 }, PutKv { 0 }, DeleteKv { 0 }, UpdateSettings { 0 }, SetEvictionGuard { 0 },
        RaiseClusterVersion { 0 }, PublishAddresses { 0 }, AcknowledgeAlert { 0 }, RetireNode { 0 },
        SetUser { 0 }, RegisterBrokerWithDigest { 0, 1 });
    items!(Change: needs_version, parts, removed_brokers, registers_one_of, kv_growth);
    fields!(ClusterVersion: 0);
    items!(ClusterVersion: FIRST, SECOND, THIRD, FOURTH, KNOWN, build_needed);
    call!(ClusterVersion::raised, _, Vec<_>);
    fields!(Command: origin, change);
    fields!(LogId: term, index);
    variants!(Outcome: Done { changed }, Outdated, SingleTopic, Conflict { group_version },
        UnknownBroker { broker }, Topics { count }, Removed { count });
    items!(Outcome: is_refusal);
    fields!(Position: index, number);
    items!(RouteInfo: audit_after, history_complete_after, history_bytes, unchanged_by, chunks, chunks_with,
        cluster_version, check_version, check_registration, topics_changed_since, rows_touched, check_growth,
        state_hash, check_invariants, kv_namespace_bytes, addresses_of, nodes_with_addresses,
        acknowledged_alerts, retired_nodes, forget_members, holds_topics, prepare, state_bytes, revision,
        topic, topics, group, groups, clusters, live, live_brokers, filter_servers, static_topic, topic_count,
        kv_namespace, kv, kv_namespaces, eviction_guard, settings, audit, brokers_version, group_version,
        queue, broker_key, user, users, user_count, apply, apply_entry);
    call!(RouteInfo::topics_of, _, Vec<_>);
    fields!(Settings: order_message_enable, return_order_topic_config_to_broker, support_acting_master,
        enable_topic_list, enable_all_topic_list, notify_min_broker_id_changed, need_wait_for_service,
        wait_seconds_for_service, delete_topic_with_broker_registration, without_effect);
    items!(Settings: kind, properties, updated);
    fields!(Vote: term, node, committed);
}

mod backup {
    use storage::backup::{BACKUP_FORMAT, BackupError, BackupHead, read, write};

    variants!(BackupError: Foreign, Format { 0 }, Damaged { offset, reason }, Tables { 0 }, Io { 0 });
    fields!(BackupHead: cluster_id, node_id, revision, unix_ms, stale, release);
}

mod cluster_version {
    use storage::cluster_version::ClusterVersion;
}

mod command {
    use storage::command::{
        AcknowledgeAlert, Basis, Cause, Change, Command, DataVersion, DeleteKv, DeleteTopic,
        HEARTBEAT_TIMEOUT_DEFAULT_MS, MASTER_ID, MemberAddresses, Name, Origin, PERM_READ, PERM_WRITE,
        PublishAddresses, PutKv, QueueConfig, RegisterTopic, Registration, Removal, RemoveBrokers,
        RetireNode, SetEvictionGuard, SetUser, SetWritePermission, StaticTopicInfo, TopicConfig,
        UpdateSettings,
    };

    fields!(AcknowledgeAlert: key, until_unix_ms);
    variants!(Basis: Whole, Difference { group_version, topic_count, absent });
    variants!(Cause: Asked, Disconnected, Expired { idle_ms });
    fields!(DataVersion: state_version, timestamp, counter);
    fields!(DeleteKv: namespace, key);
    fields!(DeleteTopic: topic, cluster);
    fields!(MemberAddresses: client, http);
    fields!(Origin: node, peer, unix_ms);
    fields!(PublishAddresses: node, addresses, former_members);
    fields!(PutKv: namespace, key, value);
    fields!(QueueConfig: read, write, perm, sys_flag);
    fields!(RegisterTopic: topic, queues);
    fields!(Registration: cluster, broker, id, address, ha_address, zone, acting_master, heartbeat_timeout_ms,
        data_version, filter_servers, topics, basis, static_infos);
    items!(Registration: of_master);
    fields!(Removal: cluster, broker, address, incarnation, cause);
    fields!(RemoveBrokers: brokers, decided_in_term);
    fields!(RetireNode: node, successor);
    fields!(SetEvictionGuard: active);
    fields!(SetUser: access_key, user, force);
    fields!(SetWritePermission: broker, writable);
    fields!(StaticTopicInfo: topic, broker, total_queues, epoch, scope, dirty, current_ids);
    fields!(TopicConfig: topic, queues);
    fields!(UpdateSettings: properties);
}

mod directory {
    use storage::directory::{
        Directory, LOCK_FILE, LOG_DIR, OpenError, Opened, RESERVE_FILE, SNAPSHOTS_DIR, STAGING_DIR,
        TOKENS_FILE, is_leftover,
    };

    items!(Directory: open, check_version, read_marker, path, snapshots, id, marker);
    variants!(OpenError: Locked { path }, Refused { path, reason, advice }, Damaged { file, offset, reason },
        Io { attempted, path, source });
    fields!(Opened: directory, log, truncated_tail, created);
}

mod disk {
    use storage::disk::{
        DiskGuard, FileSystemSpace, ReserveFile, Space, SpaceLevel, SpaceLimits, SpaceSource, SpaceStatus,
        Watchdog, WriteGauge, WriteLevel, WriteLimits,
    };

    items!(DiskGuard: RESERVE_FILE, open, sample, level, limits);
    items!(FileSystemSpace: new);
    items!(ReserveFile: BYTES, open, missing_bytes, release, restore);
    fields!(Space: free_bytes, total_bytes);
    variants!(SpaceLevel: Ok, Low, Min);
    fields!(SpaceLimits: low_bytes, min_bytes, full_bytes, reserve_bytes);
    items!(SpaceLimits: capped_to);
    trait_items!(SpaceSource: space);
    fields!(SpaceStatus: level, free_bytes, total_bytes, reserve_held);
    items!(Watchdog: INTERVAL, levels);
    call!(Watchdog::start, _, fn() -> _);
    call!(Watchdog::start_with, _, _, fn() -> _, fn() -> _);
    items!(WriteGauge: new, tick);
    variants!(WriteLevel: Ok, Slow, Dead);
    fields!(WriteLimits: slow, dead);
    items!(WriteLimits: for_election_timeout);
}

mod entry {
    use storage::entry::{decode, encode, join, needed_version, not_known};
}

mod files {
    use storage::files::{Fault, File, Files, Lock, MemoryFiles, SystemFiles, read_exact_at};

    variants!(Fault: Error { 0 }, PowerOff);
    trait_items!(File: write_at, read_at, length, allocate, set_length, sync);
    trait_items!(Files: create_dir, list, create, open, rename, remove, sync_dir, lock);
    call!(Lock::new, ());
    items!(MemoryFiles: new, operations, fail_at, set_capacity, power_cut, kill, bytes, put, copy);
}

mod format {
    use storage::format::{FORMAT, FormatError, decode, decode_up_to, encode, encode_as, encode_within};

    variants!(FormatError: Empty { what }, Version { what, found, known }, TooLarge { what, bytes_max },
        Broken { what, reason });
}

mod limits {
    use storage::limits::{
        ALERT_BYTES_MAX, ALONE_BYTES, APPEND_BYTES_MAX, BATCH_BYTES_MAX, BROKER_KEY_BYTES_MAX, BROKERS_MAX,
        CLIENT_FRAME_BYTES_MAX, CLIENT_HEADER_BYTES_MAX, COMMAND_BYTES_MAX, ENTRY_BYTES_MAX,
        HISTORY_BYTES_MAX, HISTORY_NAME_BYTES_MAX, KV_NAME_BYTES_MAX, KV_NAMESPACE_BYTES_MAX,
        KV_NAMESPACES_MAX, KV_REPLY_BYTES_MAX, KV_VALUE_BYTES_MAX, LOG_PAYLOAD_BYTES_MAX, NAME_BYTES_MAX,
        PEER_FRAME_BYTES_MAX, PROPOSED_BYTES_MAX, SETTINGS_TEXT_BYTES_MAX, SNAPSHOT_CHUNK_BYTES_MAX,
        SNAPSHOT_MESSAGE_BYTES, SNAPSHOT_RECORD_BYTES_MAX, TOPIC_BYTES_MAX, USER_KEY_BYTES_MAX, USERS_MAX,
        VALUE_BYTES_MAX, json_bytes_max,
    };
}

mod log {
    use storage::log::{Done, Entry, FileLog, Log, LogOptions, LogState, Payload, ReadOnlyLog, WriterMode};

    fields!(Entry: id, payload);
    items!(FileLog: step);
    trait_items!(Log: state, append, save_vote, save_committed, truncate_after, purge, read, read_cached,
        oldest_wait, close);
    fields!(LogOptions: segment_bytes, cache_bytes, writer);
    fields!(LogState: purged, last, committed, vote, bytes);
    variants!(Payload: Blank, Commands { 0 }, Membership { 0 });
    items!(ReadOnlyLog: open, state, torn_bytes, entries_from);
    variants!(WriterMode: Thread, Inline, Stepped);
}

mod log_id {
    use storage::log_id::{LogId, Vote};
}

mod log_place {
    use storage::log_place::{LogPlace, TruncatedTail};

    fields!(LogPlace: segment, offset);
    fields!(TruncatedTail: place, bytes, last, copy);
}

mod marker {
    use storage::marker::{
        DIRECTORY_FORMAT, MARKER_FILE, Marker, MarkerError, MarkerFile, Outdated, OutdatedStart, SeenStart,
    };

    fields!(Marker: node_id, directory_id, cluster_id, first_segment, last_segment, synced, snapshot,
        truncated_tail, starts, seen_starts, outdated, cluster_version);
    items!(Marker: encode, decode);
    variants!(MarkerError: Damaged, Format { 0 });
    items!(MarkerFile: read, existing, create, get, set_cluster_id, set_snapshot, set_seen_start,
        forget_seen_start, set_outdated, note_cluster_version, forget_truncated_tail);
    call!(MarkerFile::update, _, fn(&mut Marker));
    variants!(Outdated: OlderCopy, RunsTwice);
    fields!(OutdatedStart: why, process);
    fields!(SeenStart: node_id, directory_id, number, process);
}

mod outcome {
    use storage::outcome::{ConflictKind, Event, Outcome, PermissionCause, RemovedBy};

    variants!(ConflictKind: Address, Cluster, StateVersion);
    variants!(Event: BrokerRegistered { cluster, broker, id, address, ha_address, first },
        BrokerRemoved { cluster, broker, id, address, incarnation, cause }, NameGone { cluster, broker },
        ClusterGone { cluster }, TopicNew { topic, broker, queues, resurrected },
        TopicChanged { topic, broker, old, new }, TopicGone { topic, broker },
        PermissionChanged { broker, writable, why, topics },
        MinBrokerIdChanged { broker, min_id, min_address, ha_address, offline_address, targets },
        Conflict { kind, broker, id, holder, claimant }, KvChanged { namespace, key, deleted },
        SettingsChanged { changes }, EvictionGuardChanged { active }, UserChanged { access_key, role });
    variants!(PermissionCause: Asked, MasterGone);
    variants!(RemovedBy: Removal { 0 }, Moved, Replaced);
}

mod position {
    use storage::position::{At, Position};
}

mod removed {
    use storage::removed::RemovedBrokers;
}

mod route_info {
    use storage::route_info::{
        AUDIT_RECORDS_MAX, Applied, AuditRecord, BodyDigest, BrokerData, BrokerKey, BrokerLiveInfo,
        CHUNK_FORMAT, Chunks, HASH_FORMAT, LoadError, Loader, ORDER_TOPIC_CONFIG, Prepared, QueueList,
        RegistrationCheck, RouteInfo, StateHash, Topic, may_lack_topics,
    };

    fields!(Applied: outcomes, events, origins);
    fields!(AuditRecord: at, origin, event);
    fields!(BodyDigest: digest, group_version);
    fields!(BrokerData: cluster, zone, acting_master, brokers, version);
    items!(BrokerData: lowest, address, master);
    fields!(BrokerKey: cluster, address);
    items!(BrokerKey: name_bytes);
    fields!(BrokerLiveInfo: broker, id, data_version, timeout_ms, ha_address, incarnation, body);
    variants!(LoadError: Format { chunk, found }, Chunk { chunk, reason }, Version { found, known },
        Record { record, source }, Order { record, reason }, Truncated { records }, Impossible { 0 },
        Hash { expected, found, tables });
    items!(Loader: new, knowing, chunk, finish);
    variants!(Prepared: Propose { 0 }, Completed { 0 }, Done { 0 });
    variants!(RegistrationCheck: Unchanged, Refused { 0 }, Differs { 0 });
    fields!(StateHash: format, tables, total);
    items!(StateHash: differing);
    fields!(Topic: version, queues);
    items!(Topic: queue);
}

mod runtime {
    use storage::runtime::{Runtime, SystemRuntime};

    trait_items!(Runtime: unix_ms, random_u64, random_id);
}

mod settings {
    use storage::settings::{REPLICATED, ReplicatedSetting, SettingKind, Settings};

    fields!(ReplicatedSetting: name, form, help);
    variants!(SettingKind: Replicated, WithoutEffect, Unknown);
}

mod snapshots {
    use storage::snapshots::{
        CHUNK_BYTES_MAX, KEPT_MAX, MemorySnapshots, RUNBOOK, SledSnapshots, SnapshotError, SnapshotMeta,
        SnapshotReader, SnapshotWriter, Snapshots, sled_store,
    };

    items!(MemorySnapshots: new, copy);
    items!(SledSnapshots: open, list, read, verify);
    variants!(SnapshotError: Damaged { directory, reason }, Format { directory, found }, Locked { directory },
        Io { attempt, directory, source });
    fields!(SnapshotMeta: last, membership, state_hash, unix_ms);
    trait_items!(SnapshotReader: chunk);
    trait_items!(SnapshotWriter: chunk, of_version, commit);
    trait_items!(Snapshots: latest, all, begin, open);
}

mod snapshots_sled_store {
    use storage::snapshots::sled_store::SledSnapshots;
}

mod split_mix {
    use storage::split_mix::SplitMix;

    items!(SplitMix: new, next_u64, below);
}

mod user {
    use storage::user::{Role, Secret, User};

    variants!(Role: Client, Broker, Admin);
    items!(Secret: expose);
    call!(Secret::new, String);
    fields!(User: role, secrets);
}
