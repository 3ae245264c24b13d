//! The table of routes. The router, the authorizer and the clients read it, and spell no path themselves.

use super::*;
use crate::controller::{Maintained, StatusQuery};
use crate::security::access::{AuditQuery, RequestRecord};
use hyper::Method;
use std::marker::PhantomData;

/// A row has the route's name, its method and path, who may call it, and the types of its request and response.
macro_rules! routes {
    ($($name:ident: $method:ident $path:literal, $access:ident, $in:ty => $out:ty;)*) => {
        $(pub(crate) static $name: Endpoint<$in, $out> = Endpoint {
            route: Route { method: Method::$method, path: $path, access: Access::$access },
            types: PhantomData,
        };)*

        pub(super) static ALL: &[&Route] = &[$(&$name.route),*];

        #[cfg(test)]
        pub(super) fn describe_all(document: &mut openapi::generate::Document) {
            $(document.describe(&$name);)*
        }
    };
}

routes! {
    // HAProxy checks with OPTIONS, by default on `/`.
    CHECK_ROOT: OPTIONS "/", Open, () => Raw;
    LIVE: GET "/livez", Open, () => Raw;
    CHECK_LIVE: OPTIONS "/livez", Open, () => Raw;
    READY: GET "/readyz", Open, () => Raw;
    CHECK_READY: OPTIONS "/readyz", Open, () => Raw;
    METRICS: GET "/metrics", Open, () => Raw;
    NAMESERVERS: GET "/rocketmq/", Open, () => Raw;
    NAMESERVERS_OF_SUBGROUP: GET "/rocketmq/{*subgroup}", Open, () => Raw;
    API: GET "/api/v1", Open, () => Raw;
    OPENAPI: GET "/api/v1/openapi.json", Open, () => Raw;

    // Commands and pods need the nodes' status, and a load balancer needs the masters.
    STATUS: GET "/api/v1/status", Partial, HashQuery => StatusView;
    CLUSTER: GET "/api/v1/cluster", Partial, ClusterQuery => ClusterView;
    CONTROLLER: GET "/api/v1/controller", Partial, StatusQuery => ControllerView;
    // The page must not provoke refusals to learn what it may ask for.
    IDENTITY: GET "/api/v1/identity", Partial, () => IdentityView;

    SETTINGS: GET "/api/v1/settings", Reader, () => SettingsView;
    CONFIG: GET "/api/v1/config", Reader, () => ConfigView;
    ROUTE: GET "/api/v1/route", Reader, RouteQuery => RouteLookup;
    CLUSTER_ROUTE: GET "/api/v1/cluster/route", Reader, RouteQuery => Vec<MemberAnswer<RouteLookup>>;
    TOPICS: GET "/api/v1/topics", Reader, TopicsQuery => Page<TopicSummary>;
    CLUSTER_TOPICS: GET "/api/v1/cluster/topics", Reader, TopicsQuery => Vec<MemberAnswer<Page<TopicSummary>>>;
    LOST_TOPICS: GET "/api/v1/topics/lost", Reader, LostTopicsQuery => LostTopicsPage;
    BROKERS: GET "/api/v1/brokers", Reader, Freshness => Vec<MarkedBroker>;
    FLEET: GET "/api/v1/fleet", Reader, (FleetQuery, Freshness) => FleetView;
    VIEWS: GET "/api/v1/views", Reader, Freshness => Vec<NamedView>;
    KV: GET "/api/v1/kv", Reader, (Freshness, KvQuery) => Namespaces;
    KV_ENTRIES: GET "/api/v1/kv/entries", Reader, KvPageQuery => Page<KvEntry>;
    CHANGES: GET "/api/v1/changes", Reader, ChangesQuery => Page<SectionedRecord>;
    HISTORY: GET "/api/v1/history", Reader, HistoryQuery => MarkedHistory;
    WATCH: GET "/api/v1/watch", Reader, WatchQuery => Raw;

    // A backup contains the users' secrets, and the others reveal who does what.
    BACKUP: GET "/api/v1/backup", CurrentToken, BackupQuery => Raw;
    LOG: GET "/api/v1/log", Token, () => Raw;
    USERS: GET "/api/v1/users", Token, Freshness => Vec<UserView>;
    REQUESTS: GET "/api/v1/requests", Token, AuditQuery => Vec<MemberAnswer<Vec<RequestRecord>>>;
    CLIENTS: GET "/api/v1/clients", Token, ClientsQuery => ClientsPage;
    TOKENS: GET "/api/v1/tokens", Token, () => Vec<MemberAnswer<NodeTokens>>;

    SET_ACCESS: POST "/api/v1/settings", CurrentToken, AccessSetting => AccessSetting;
    CHANGE_USER: POST "/api/v1/users", CurrentToken, UserChangeRequest => Vec<UserView>;
    LOCKOUTS: POST "/api/v1/lockouts", CurrentToken, LockoutsQuery => Lockouts;
    CHANGE_MEMBERS: POST "/api/v1/members", CurrentToken, MemberChangeRequest => Vec<MemberView>;
    TRANSFER: POST "/api/v1/transfer", CurrentToken, TransferRequest => TransferResponse;
    DRAIN: POST "/api/v1/drain", Token, DrainRequest => StatusView;
    UNDRAIN: DELETE "/api/v1/drain", Token, () => StatusView;
    ACKNOWLEDGE: POST "/api/v1/alerts", CurrentToken, AcknowledgeRequest => AcknowledgeRequest;
    REPORT_BACKUP: POST "/api/v1/backup/schedule", CurrentToken, ScheduleReport => ScheduleReport;
    ELECT: POST "/api/v1/controller/elect", CurrentToken, ElectRequest => GroupResult;
    IMPORT: POST "/api/v1/controller/import", CurrentToken, ImportRequest => GroupResult;
    MAINTAIN: POST "/api/v1/controller/maintenance", CurrentToken, MaintenanceRequest => Maintained;
}
