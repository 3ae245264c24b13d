//! One row per request code, from which access control, the audit log, retries and dispatch take their answers.

use super::wire::codes::request;
use storage::user::Role;

/// What a request does to the tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Read,
    /// It may change them, so it is audited, and not sent again when its outcome is unknown.
    Change,
    /// A change that is refused if its sender has gone.
    ChangeUnlessLate,
}

/// The part of the node that executes a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handler {
    Nameserver,
    Controller,
    /// The controller if the request has a `brokerId`, or else the nameserver.
    ControllerIfReplica,
}

/// What all requests with one code have in common.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestKind {
    /// The lowest role that may send it.
    pub(crate) role: Role,
    pub(crate) effect: Effect,
    pub(crate) handler: Handler,
    /// Whether it is a broker's sign of life.
    pub(crate) is_heartbeat: bool,
}

/// It is only refused.
const UNKNOWN: RequestKind = RequestKind {
    role: Role::Admin,
    effect: Effect::Read,
    handler: Handler::Nameserver,
    is_heartbeat: false,
};

macro_rules! kinds {
    ($($code:ident: $role:ident, $effect:ident, $handler:ident, $is_heartbeat:literal;)*) => {
        /// All request codes that a node implements. Those from 1001 to 1013 need the controller to be switched on.
        pub const CODES: &[i32] = &[$(request::$code),*];

        impl RequestKind {
            /// Inlined, so that each caller's question becomes a test of the code.
            #[inline]
            pub(crate) fn of(code: i32) -> Self {
                match code {
                    $(request::$code => Self {
                        role: Role::$role,
                        effect: Effect::$effect,
                        handler: Handler::$handler,
                        is_heartbeat: $is_heartbeat,
                    },)*
                    _ => UNKNOWN,
                }
            }
        }
    };
}

// The controller shares its settings with the nameserver, which therefore handles both codes for them.
kinds! {
    // code                             role    effect            handler              is_heartbeat
    PUT_KV_CONFIG:                      Admin,  Change,           Nameserver,          false;
    GET_KV_CONFIG:                      Client, Read,             Nameserver,          false;
    DELETE_KV_CONFIG:                   Admin,  Change,           Nameserver,          false;
    REGISTER_BROKER:                    Broker, ChangeUnlessLate, Nameserver,          true;
    UNREGISTER_BROKER:                  Broker, ChangeUnlessLate, Nameserver,          false;
    GET_ROUTEINFO_BY_TOPIC:             Client, Read,             Nameserver,          false;
    GET_BROKER_CLUSTER_INFO:            Client, Read,             Nameserver,          false;
    WIPE_WRITE_PERM_OF_BROKER:          Admin,  Change,           Nameserver,          false;
    GET_ALL_TOPIC_LIST_FROM_NAMESERVER: Client, Read,             Nameserver,          false;
    DELETE_TOPIC_IN_NAMESRV:            Admin,  Change,           Nameserver,          false;
    REGISTER_TOPIC_IN_NAMESRV:          Broker, ChangeUnlessLate, Nameserver,          false;
    GET_KVLIST_BY_NAMESPACE:            Client, Read,             Nameserver,          false;
    GET_TOPICS_BY_CLUSTER:              Client, Read,             Nameserver,          false;
    GET_SYSTEM_TOPIC_LIST_FROM_NS:      Client, Read,             Nameserver,          false;
    GET_UNIT_TOPIC_LIST:                Client, Read,             Nameserver,          false;
    GET_HAS_UNIT_SUB_TOPIC_LIST:        Client, Read,             Nameserver,          false;
    GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST: Client, Read,             Nameserver,          false;
    UPDATE_NAMESRV_CONFIG:              Admin,  Change,           Nameserver,          false;
    GET_NAMESRV_CONFIG:                 Admin,  Read,             Nameserver,          false;
    QUERY_DATA_VERSION:                 Broker, Read,             Nameserver,          true;
    ADD_WRITE_PERM_OF_BROKER:           Admin,  Change,           Nameserver,          false;
    GET_BROKER_MEMBER_GROUP:            Client, Read,             Nameserver,          false;
    BROKER_HEARTBEAT:                   Broker, Read,             ControllerIfReplica, true;
    CONTROLLER_ALTER_SYNC_STATE_SET:    Broker, Change,           Controller,          false;
    CONTROLLER_ELECT_MASTER:            Broker, Change,           Controller,          false;
    CONTROLLER_REGISTER_BROKER:         Broker, Change,           Controller,          false;
    CONTROLLER_GET_REPLICA_INFO:        Broker, Read,             Controller,          false;
    CONTROLLER_GET_METADATA_INFO:       Client, Read,             Controller,          false;
    CONTROLLER_GET_SYNC_STATE_DATA:     Client, Read,             Controller,          false;
    UPDATE_CONTROLLER_CONFIG:           Admin,  Change,           Nameserver,          false;
    GET_CONTROLLER_CONFIG:              Admin,  Read,             Nameserver,          false;
    CLEAN_BROKER_DATA:                  Admin,  Change,           Controller,          false;
    CONTROLLER_GET_NEXT_BROKER_ID:      Broker, Read,             Controller,          false;
    CONTROLLER_APPLY_BROKER_ID:         Broker, Change,           Controller,          false;
    OPERATE:                            Admin,  Change,           Nameserver,          false;
}
