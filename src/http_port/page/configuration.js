// The KV entries and the settings.

/** @import { Column, Content, Context, KvEntry, Setting, TableOptions } from './types.js' */
import { element, heading, paragraph, quiet, whole } from './dom.js';
import { bytes } from './format.js';
import { PAGE_ITEMS, fetchPage, offsetRange, paged } from './paging.js';
import { link } from './place.js';
import { matching, sortOf, sortedTable, table } from './table.js';

/** @type {TableOptions<KvEntry>} The IDs are the API's values of `sort`. */
const KV_ENTRIES = {
  label: 'KV entries',
  columns: [
    { head: 'Namespace', id: 'namespace', cell: (entry) => entry.namespace },
    { head: 'Key', id: 'key', cell: (entry) => entry.key },
    {
      head: 'Value', layout: 'wide',
      cell: ({ namespace, key, value, bytesLeftOut }) =>
        [value, bytesLeftOut > 0 && quiet('and ', bytes(bytesLeftOut), ' more. ', link('entry', { namespace, key }, 'Show all'))],
    },
  ],
};

/** @type {(context: Context) => Promise<Content>} */
export async function kvView(context) {
  const { id, descending } = sortOf(context, KV_ENTRIES);
  const { search } = context.query;
  const page = await fetchPage(context, (offset) => context.api('kv/entries', { search, offset, sort: id, descending }));
  return [
    paged(context, offsetRange(page), table(context, page.items.slice(0, PAGE_ITEMS), KV_ENTRIES)),
    Boolean(search) && quiet('Only namespaces and keys are searched, not values.'),
  ];
}

/** @type {(context: Context) => Promise<Content>} */
export async function entryView({ api, query: { namespace = '', key = '' } }) {
  const [entry] = (await api('kv/entries', { namespace, key })).items;
  return entry ? element('pre', { tabindex: 0 }, entry.value) : paragraph('There is no such entry.');
}

/** @type {Column<Setting>} */
const NAME = { head: 'Name', id: 'name', by: (setting) => setting.name, cell: (setting) => whole(setting.name) };

/** @type {TableOptions<Setting>} */
const CLUSTER_SETTINGS = {
  label: 'Cluster settings',
  columns: [
    NAME,
    {
      head: 'Value', id: 'value',
      by: (setting) => setting.value,
      cell: (setting) => [whole(setting.value), setting.value !== setting.default && quiet(whole(`default: ${setting.default}`))],
    },
    { head: 'Description', cell: (setting) => setting.help, layout: 'wide' },
  ],
};

/** @type {TableOptions<Setting>} */
const NODE_SETTINGS = {
  label: 'Node settings',
  prefix: 'node-',
  columns: [NAME, { head: 'Value', id: 'value', by: (setting) => setting.value, cell: (setting) => setting.value }],
};

/** There are few settings, so they fit on one page. */
const SETTINGS_PAGE_ITEMS = 1000;

/** @type {(context: Context) => Promise<Content>} */
export async function settingsView(context) {
  const all = await context.api('settings');
  const cluster = matching(context, all.cluster, CLUSTER_SETTINGS.columns);
  const node = matching(context, all.node, NODE_SETTINGS.columns);
  return [
    element('p', { class: 'count' }, `${cluster.length} cluster settings, ${node.length} node settings`),
    heading('Cluster settings'),
    sortedTable(context, cluster, CLUSTER_SETTINGS, SETTINGS_PAGE_ITEMS),
    heading('Node settings'),
    sortedTable(context, node, NODE_SETTINGS, SETTINGS_PAGE_ITEMS),
  ];
}
