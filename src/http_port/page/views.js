// The views, by their names in the URL. Each queries the JSON API and returns its elements.

/** @import { View } from './types.js' */
import { addressViewsView } from './address-views.js';
import { brokerView } from './broker.js';
import { brokersView } from './brokers.js';
import { entryView, kvView, settingsView } from './configuration.js';
import { controllerView } from './controller.js';
import { distinct } from './format.js';
import { membersView, nodesView } from './nodes.js';
import { routeView } from './route.js';
import { alertView } from './runbook.js';
import { historyView } from './timeline.js';
import { topicsView } from './topics.js';

const BROKER_SEARCH = 'name, cluster or address';

/** @type {Record<string, View>} */
export const views = {
  nodes: { title: () => 'Nodes', show: nodesView },
  alert: { title: ({ key = '' }) => `Alert ${key}`, show: alertView, under: 'nodes' },
  topics: { title: () => 'Topics', show: topicsView, search: 'topic' },
  route: { title: ({ topic = '' }) => `Route of ${topic}`, show: routeView, search: BROKER_SEARCH, under: 'topics' },
  brokers: { title: () => 'Brokers', show: brokersView, search: BROKER_SEARCH },
  broker: { title: ({ name = '' }) => `Broker ${distinct(name)}`, show: brokerView, under: 'brokers' },
  controller: { title: () => 'Controller', show: controllerView, search: BROKER_SEARCH },
  views: { title: () => 'Address views', show: addressViewsView, search: 'view, address or broker' },
  members: { title: () => 'Members', show: membersView },
  history: { title: () => 'History', show: historyView, search: 'topic, broker, key or address' },
  kv: { title: () => 'KV', show: kvView, search: 'namespace or key' },
  entry: { title: ({ namespace = '', key = '' }) => `KV entry ${namespace}/${key}`, show: entryView, under: 'kv' },
  settings: { title: () => 'Settings', show: settingsView, search: 'name, value or description' },
};
