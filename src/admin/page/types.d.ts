// The parts of the JSON API that the page reads, and the types that its modules share. Not served.

/// <reference lib="es2024" />

/** Anything that can go into an element. Absent and false values are skipped. */
export type Content = Node | string | number | false | null | undefined | Content[];
export type Level = 'good' | 'info' | 'warn' | 'bad';
export type Query = Record<string, string | undefined>;
export type Parameters = Record<string, string | number | boolean | undefined>;

/** The view and its state, as the URL's fragment holds them. */
export interface Place {
  view: string;
  query: Query;
}

/** What a view needs for one refresh. */
export interface Context extends Place {
  api: <Path extends keyof Responses>(path: Path, parameters?: Parameters) => Promise<Responses[Path]>;
  cluster: Promise<Cluster>;
  /** The marked broker names; null if the node could not report them. */
  marked: Promise<Fleet | null>;
  /** Resolves once this refresh has sampled the metrics, or has failed to. */
  sampled: Promise<void>;
}

export interface View {
  title: (query: Query) => string;
  show: (context: Context) => Promise<Content>;
  /** The placeholder of the search field, if the view has one. */
  search?: string;
  /** The tab to highlight, if the view has none of its own. */
  under?: string;
}

export interface Column<Row> {
  head: string;
  cell: (row: Row) => Content;
  /** The column's name in the URL. It makes the column sortable. */
  id?: string;
  /** The value to sort by, if the browser sorts. */
  by?: (row: Row) => string | number | null | undefined;
  /** On a narrow screen: `headline` follows the first cell, `bare` has no label, and `wide` gets its own line. */
  layout?: 'headline' | 'bare' | 'wide';
}

export interface TableOptions<Row> {
  label: string;
  columns: Column<Row>[];
  /** The ID of the default sort column. */
  sort?: string;
  /** Distinguishes the URL parameters of a view's second table. */
  prefix?: string;
}

export interface Responses {
  changes: Page<Change>;
  cluster: Cluster;
  'cluster/route': Reply<RouteAnswer>[];
  'cluster/topics': Reply<Page<Topic>>[];
  controller: { enabled: boolean; groups: ControlledGroup[] };
  fleet: Fleet;
  history: History;
  'kv/entries': Page<KvEntry>;
  settings: { cluster: Setting[]; node: Setting[] };
  status: Status;
  views: AddressView[];
}

export interface Page<Item> {
  revision: number | null;
  total: number;
  offset: number;
  items: Item[];
}

export interface Reply<Answer> {
  id: number;
  answer?: Answer;
  code?: string;
  error?: string;
}

export interface Answered<Answer> {
  id: number;
  answer: Answer;
}

export interface Cluster {
  healthy: boolean;
  failureTolerance: number | null;
  alerts: Alert[];
  nodes: ClusterNode[];
}

export interface Alert {
  key: string;
  text: string;
  acknowledgedForSeconds?: number | null;
}

export interface ClusterNode {
  id: number;
  status?: Status | null;
  error?: string | null;
  clientAddress?: string | null;
  httpAddress?: string | null;
}

export interface Status {
  nodeId: number;
  clusterId: string;
  clusterVersion: number;
  version: string;
  role: string;
  leader: number | null;
  leading: boolean;
  ready: boolean;
  stale: boolean;
  drained: boolean;
  notReadyBecause: string | null;
  term: number;
  revision: number | null;
  lagEntries: number | null;
  diskFreeBytes: number | null;
  snapshotAgeSeconds: number | null;
  counts: { brokers: number; topics: number };
  members: Member[];
}

export interface Member {
  id: number;
  address: string;
  voter: boolean;
  reachable: boolean;
  matchedIndex: number | null;
}

export interface Fleet {
  brokerNames: number;
  groups: Group[];
  unwritableTopics: { count: number; names: string[] };
}

export interface Group {
  broker: string;
  cluster: string | null;
  topics: number;
  marks: string[];
  drainedBy: string | null;
  drainedUnixMs: number | null;
  members: GroupMember[];
}

export interface GroupMember {
  id: number;
  address: string;
  haAddress: string | null;
  idleMs: number | null;
  timeoutMs: number;
  marks: string[];
}

export interface ControlledGroup {
  broker: string;
  cluster: string;
  master: number | null;
  masterEpoch: number;
  syncStateSet: number[];
  syncStateSetEpoch: number;
  replicas: Replica[];
  problem: { code: string; text: string } | null;
}

export interface Replica {
  id: number;
  address: string;
  inSync: boolean;
  alive: boolean;
  lagBytes: number | null;
}

/** Older nodes omit `writable` and `class`. */
export interface Topic {
  name: string;
  brokerNames: number;
  readQueues: number;
  writeQueues: number;
  routeDigest: string;
  writable?: boolean;
  class?: string;
}

export interface RouteAnswer {
  revision: number | null;
  route: Route | null;
  writable?: boolean;
}

export interface Route {
  brokerDatas: RouteBroker[];
  queueDatas: RouteQueues[];
}

export interface RouteBroker {
  brokerName: string;
  cluster?: string;
  brokerAddrs: Record<string, string>;
}

export interface RouteQueues {
  brokerName: string;
  readQueueNums: number;
  writeQueueNums: number;
  perm: number;
}

export interface Change {
  unixMs: number;
  revision: number;
  node: number;
  peer: string;
  kind: string;
  what: string;
  broker?: string;
  topic?: string;
  section?: string;
}

export interface History {
  records: Change[];
  leftOut: number;
  marked?: { broker: string; marks: string[] }[];
}

export interface AddressView {
  name: string;
  clients: string[];
  addresses: Record<string, string>;
}

export interface KvEntry {
  namespace: string;
  key: string;
  value: string;
  bytesLeftOut: number;
}

export interface Setting {
  name: string;
  value: string;
  default?: string;
  help?: string;
}
