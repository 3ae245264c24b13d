//! RocketMQ's request and result codes.

/// Request codes.
pub mod request {
    /// Sets a KV entry.
    pub const PUT_KV_CONFIG: i32 = 100;
    /// Gets a KV entry.
    pub const GET_KV_CONFIG: i32 = 101;
    /// Deletes a KV entry.
    pub const DELETE_KV_CONFIG: i32 = 102;
    /// Registers a broker with its topics.
    pub const REGISTER_BROKER: i32 = 103;
    /// Removes a broker.
    pub const UNREGISTER_BROKER: i32 = 104;
    /// Looks up the route of a topic.
    pub const GET_ROUTEINFO_BY_TOPIC: i32 = 105;
    /// Lists all brokers and clusters.
    pub const GET_BROKER_CLUSTER_INFO: i32 = 106;
    /// Revokes write permission for all topics in a broker group.
    pub const WIPE_WRITE_PERM_OF_BROKER: i32 = 205;
    /// Lists all topics.
    pub const GET_ALL_TOPIC_LIST_FROM_NAMESERVER: i32 = 206;
    /// Deletes a topic.
    pub const DELETE_TOPIC_IN_NAMESRV: i32 = 216;
    /// Registers one topic.
    pub const REGISTER_TOPIC_IN_NAMESRV: i32 = 217;
    /// Lists the KV entries in a namespace.
    pub const GET_KVLIST_BY_NAMESPACE: i32 = 219;
    /// Lists the topics in a cluster.
    pub const GET_TOPICS_BY_CLUSTER: i32 = 224;
    /// Lists cluster and broker names, which are also system topics.
    pub const GET_SYSTEM_TOPIC_LIST_FROM_NS: i32 = 304;
    /// Lists unit topics.
    pub const GET_UNIT_TOPIC_LIST: i32 = 311;
    /// Lists the topics with unit subscriptions.
    pub const GET_HAS_UNIT_SUB_TOPIC_LIST: i32 = 312;
    /// Lists non-unit topics with unit subscriptions.
    pub const GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST: i32 = 313;
    /// Changes settings.
    pub const UPDATE_NAMESRV_CONFIG: i32 = 318;
    /// Lists all settings.
    pub const GET_NAMESRV_CONFIG: i32 = 319;
    /// Asks whether the nameserver's copy of a broker's topics is up to date.
    pub const QUERY_DATA_VERSION: i32 = 322;
    /// Grants write permission for all topics in a broker group.
    pub const ADD_WRITE_PERM_OF_BROKER: i32 = 327;
    /// Gets the ids and addresses in a broker group.
    pub const GET_BROKER_MEMBER_GROUP: i32 = 901;
    /// Reports that a broker is alive.
    pub const BROKER_HEARTBEAT: i32 = 904;
    /// Notifies brokers that the lowest id in their group has changed.
    pub const NOTIFY_MIN_BROKER_ID_CHANGE: i32 = 905;
    /// Changes a group's SyncStateSet.
    pub(crate) const CONTROLLER_ALTER_SYNC_STATE_SET: i32 = 1001;
    /// Asks for an election.
    pub(crate) const CONTROLLER_ELECT_MASTER: i32 = 1002;
    /// Tells the controller a replica's address.
    pub(crate) const CONTROLLER_REGISTER_BROKER: i32 = 1003;
    /// Gets a group's master and SyncStateSet.
    pub(crate) const CONTROLLER_GET_REPLICA_INFO: i32 = 1004;
    /// Asks where to send controller requests.
    pub(crate) const CONTROLLER_GET_METADATA_INFO: i32 = 1005;
    /// Gets the replicas of several groups.
    pub(crate) const CONTROLLER_GET_SYNC_STATE_DATA: i32 = 1006;
    /// Runs an operator's command, such as a drain. Our own extension, far from RocketMQ's codes.
    pub(crate) const OPERATE: i32 = 30_001;
    /// Notifies a broker of an election.
    pub(crate) const NOTIFY_BROKER_ROLE_CHANGED: i32 = 1008;
    /// Changes the controller's settings.
    pub(crate) const UPDATE_CONTROLLER_CONFIG: i32 = 1009;
    /// Lists the controller's settings.
    pub(crate) const GET_CONTROLLER_CONFIG: i32 = 1010;
    /// Removes replicas or a whole group from the controller.
    pub(crate) const CLEAN_BROKER_DATA: i32 = 1011;
    /// Gets an unused replica id.
    pub(crate) const CONTROLLER_GET_NEXT_BROKER_ID: i32 = 1012;
    /// Claims a replica id.
    pub(crate) const CONTROLLER_APPLY_BROKER_ID: i32 = 1013;
}

/// Result codes.
pub mod result {
    /// The request succeeded.
    pub const SUCCESS: i32 = 0;
    /// The request was rejected or failed; the remark gives the reason.
    pub const SYSTEM_ERROR: i32 = 1;
    /// The server is overloaded: a limit has been reached.
    pub const SYSTEM_BUSY: i32 = 2;
    /// Unknown request code.
    pub const REQUEST_CODE_NOT_SUPPORTED: i32 = 3;
    /// The client is not allowed to make this request.
    pub const NO_PERMISSION: i32 = 16;
    /// No such topic.
    pub const TOPIC_NOT_EXIST: i32 = 17;
    /// No such entry.
    pub const QUERY_NOT_FOUND: i32 = 22;
    /// The master epoch is not the current one.
    pub(crate) const CONTROLLER_FENCED_MASTER_EPOCH: i32 = 2000;
    /// The set epoch is not the current one.
    pub(crate) const CONTROLLER_FENCED_SET_EPOCH: i32 = 2001;
    /// The sender is not the master.
    pub(crate) const CONTROLLER_INVALID_MASTER: i32 = 2002;
    /// The SyncStateSet names an unknown replica.
    pub(crate) const CONTROLLER_INVALID_REPLICAS: i32 = 2003;
    /// The request is not valid for this controller.
    pub(crate) const CONTROLLER_INVALID_REQUEST: i32 = 2005;
    /// The SyncStateSet names a dead replica.
    pub(crate) const CONTROLLER_BROKER_NOT_ALIVE: i32 = 2006;
    /// No such group.
    pub(crate) const CONTROLLER_METADATA_NOT_EXIST: i32 = 2008;
    /// The group or replica may not be removed.
    pub(crate) const CONTROLLER_INVALID_CLEAN: i32 = 2009;
    /// The controller does not know the group or the id.
    pub(crate) const CONTROLLER_NEED_TO_BE_REGISTERED: i32 = 2010;
    /// The master stays. Brokers treat this as success.
    pub(crate) const CONTROLLER_MASTER_STILL_EXIST: i32 = 2011;
    /// No replica can become master.
    pub(crate) const CONTROLLER_ELECT_MASTER_FAILED: i32 = 2012;
    /// The SyncStateSet was not changed.
    pub(crate) const CONTROLLER_ALTER_FAILED: i32 = 2013;
    /// The replica id cannot be claimed.
    pub(crate) const CONTROLLER_BROKER_ID_INVALID: i32 = 2014;
}
