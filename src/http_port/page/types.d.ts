// The types that the page's modules share. Not served. scripts/lint.sh generates openapi.d.ts from openapi.json.

/// <reference lib="es2024" />

import type { components } from './openapi.js';

type Schemas = components['schemas'];
type ClusterSetting = Schemas['Settings']['cluster'][number];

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
  /** Whose token the page has; null without one, or if the node could not tell. */
  identity: Promise<Identity | null>;
  /** Resolves once this refresh has sampled the metrics, or has failed to. */
  sampled: Promise<void>;
  /** Whether `api` only repeats earlier responses. The view must then not wait for the node. */
  isOutdated: boolean;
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
  clients: Schemas['Clients'];
  cluster: Cluster;
  'cluster/route': Reply<RouteAnswer>[];
  'cluster/topics': Reply<Page<Topic>>[];
  controller: Schemas['Controller'];
  fleet: Fleet;
  history: History;
  identity: Identity;
  'kv/entries': Page<KvEntry>;
  settings: Schemas['Settings'];
  status: Status;
  'topics/lost': Schemas['LostTopicPage'];
  views: AddressView[];
}

export type Page<Item> = Schemas['Page'] & { items: Item[] };
export type Reply<Answer> = Schemas['MemberAnswer'] & { answer?: Answer };

export interface Answered<Answer> {
  id: number;
  answer: Answer;
}

export type AddressView = Schemas['AddressView'];
export type Alert = Schemas['ClusterAlert'];
export type Change = Schemas['HistoryRecord'] & { section?: Schemas['Section'] };
export type Client = Schemas['Client'];
export type Cluster = Schemas['Cluster'];
export type ClusterNode = Schemas['ClusterNode'];
export type ControlledGroup = Schemas['ControlledGroup'];
export type Fleet = Schemas['Fleet'];
export type Group = Schemas['BrokerGroup'];
export type GroupMember = Group['members'][number];
export type History = Schemas['History'];
export type Identity = Schemas['Identity'];
export type KvEntry = Schemas['KvPage']['items'][number];
export type LostTopic = Schemas['LostTopicPage']['items'][number];
export type Mark = Schemas['MarkInfo'];
export type Member = Schemas['Member'];
export type Replica = Schemas['Replica'];
export type Route = Schemas['Route'];
export type RouteAnswer = Schemas['RouteLookup'];
export type RouteBroker = NonNullable<Route>['brokerDatas'][number];
export type RouteQueues = NonNullable<Route>['queueDatas'][number];
export type Setting = Pick<ClusterSetting, 'name' | 'value'> & Partial<ClusterSetting>;
export type Status = Schemas['Status'];
export type Topic = Schemas['Topic'];
