// Shows the view that the URL names, and keeps it current.

/** @import { Cluster, Content, Context, Identity, Place, Status } from './types.js' */
import { forgetResponses, hasToken, jsonApi, keptApi, needsToken, optional, useToken } from './api.js';
import { forgetClients } from './clients.js';
import { badge, message, notice, paragraph, update, updateKeepingFocus } from './dom.js';
import { time } from './format.js';
import { hasLegend, learnLegend } from './marks.js';
import { otherPages } from './other-pages.js';
import { FIRST_PAGE, currentPlace, href, toggled } from './place.js';
import { leavePosition, restorePosition } from './scroll.js';
import { sample } from './traffic.js';
import { verdict } from './verdict.js';
import { views } from './views.js';

const REFRESH_MS = 2000;
const TYPING_PAUSE_MS = 200;
const CLUSTER_ID_DIGITS = 8;
const MARKED = { marked: true, stale: true };

const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const live = /** @type {HTMLInputElement} */ (part('live'));
const search = /** @type {HTMLInputElement} */ (part('search'));
const theme = /** @type {HTMLSelectElement} */ (part('theme'));
const token = /** @type {HTMLInputElement} */ (part('token'));

/** @type {ReturnType<typeof setTimeout> | undefined} */
let timer;
let loading = new AbortController();
let asking = new AbortController();
/** @type {{ cluster: Cluster, status: Status } | undefined} */
let lastAnswer;
/** @type {Error | undefined} Set while the node does not even answer the header's requests. */
let outage;
/** @type {ReturnType<typeof askForHeader> | undefined} The requests that are under way. */
let asked;
/** Whether the user has opened the form, which then stays until a token works. */
let isSigningIn = false;

/** @type {() => Place} */
function place() {
  const { view, query } = currentPlace();
  return { view: Object.hasOwn(views, view) ? view : 'nodes', query };
}

function cancel() {
  clearTimeout(timer);
  loading.abort();
}

/**
 * Shows a view, and how far to trust it. `unixMs` is the time of its data, if it has any.
 * @type {(content: Content, unixMs?: number, error?: Error) => void}
 */
function showView(content, unixMs, error) {
  const status = lastAnswer?.status;
  const mayBeStale = !outage && status && (!status.ready || status.leader == null);
  const links = outage && ((lastAnswer && otherPages(lastAnswer.cluster, lastAnswer.status.nodeId)) || ' Try another node.');
  updateKeepingFocus(part('view'), content);
  part('view').classList.toggle('outdated', Boolean(error));
  update(part('problem'),
    mayBeStale && notice('warn',
      `Node ${status.nodeId} serves this page, and its data may be stale. `, status.ready ? 'It has no leader.' : 'It is not ready.'),
    error && notice('bad', `This data is ${unixMs ? 'out of date' : 'unavailable'}: `, message(error.message), '.',
      unixMs && [' Last updated ', time(unixMs), '.'], links));
  if (unixMs) restorePosition();
  update(part('updated'), 'Read only.', status && unixMs && [` From node ${status.nodeId} at `, time(unixMs), '.']);
}

/**
 * Builds the view from the last responses, so that tabs, sorting and searching work without the node.
 * @type {(error: Error) => Promise<void>}
 */
async function showOutdated(error) {
  /** @type {number[]} */
  const times = [];
  const api = keptApi(error, times);
  /** @type {Context} */
  const context = {
    ...place(),
    api,
    cluster: api('cluster'),
    marked: api('fleet', MARKED).catch(() => null),
    identity: api('identity').catch(() => null),
    sampled: Promise.resolve(),
    isOutdated: true,
  };
  const shown = await optional(Promise.all([views[context.view].show(context), context.cluster]));
  if (shown instanceof Error) showView(paragraph('No data.'), undefined, error);
  else showView(shown[0], Math.min(...times), error);
}

/** @type {(error: Error) => Promise<void>} */
function showOutage(error) {
  update(part('health'), badge('bad', 'Unknown'));
  outage = error;
  return showOutdated(error);
}

/**
 * The first member's host and the start of the cluster's ID. Every node gives the same name.
 * @type {(cluster: Cluster, status: Status) => string}
 */
function clusterName({ nodes: [first] }, { clusterId }) {
  const host = (first.clientAddress ?? first.peerAddress)?.replace(/:\d+$/, '');
  return [host, clusterId && `(${clusterId.slice(0, CLUSTER_ID_DIGITS)})`].filter(Boolean).join(' ');
}

/** @type {(name: string | null) => void} */
function showName(name) {
  update(part('cluster'), name);
  document.title = [part('title').textContent, name, 'raft-namesrv'].filter(Boolean).join(' · ');
}

/**
 * Uses another token, or none. What the former has shown is forgotten.
 * @type {(entered: string) => void}
 */
function changeToken(entered) {
  useToken(entered);
  forgetResponses();
  forgetClients();
  asking.abort();
  asking = new AbortController();
  asked = undefined;
  token.value = '';
  showAccount(null);
}

/** @type {(identity: Identity | null) => void} */
function showAccount(identity) {
  if (identity?.role) isSigningIn = false;
  const name = identity?.role ? identity.user ?? "This node's token" : null;
  update(part('account'), hasToken() ? 'Sign out' : 'Sign in');
  update(part('signed-in'), name && `Signed in: ${name}, with the role ${identity?.role}.`);
  update(part('unknown-token'), identity && !name && notice('warn', 'This node does not know that token, so it shows only what everyone may see.'));
}

/** Refreshing stops until then, because the node logs each refusal. */
function askForToken() {
  outage = undefined;
  update(part('health'), badge('bad', 'Unknown'));
  update(part('problem'), notice('warn', hasToken() ? 'This node does not know that token.' : 'This node shows its data only with a token.',
    ' Enter NAME:SECRET of any user. To create one that can only read, run raft-namesrv users put NAME --role client.'));
  update(part('view'));
  if (hasToken()) changeToken('');
  else forgetResponses();
  const takesFocus = part('sign-in').hidden && document.activeElement !== search;
  part('sign-in').hidden = false;
  if (takesFocus) token.focus();
}

/** Clicks do not cancel these requests. A slow answer would never arrive, and a missing one never be noticed. */
function askForHeader() {
  const api = jsonApi(asking.signal);
  const [cluster, fleet] = [api('cluster'), api('fleet', MARKED)];
  const marked = fleet.then(learnLegend).catch(() => null);
  const identity = hasToken() ? api('identity').catch(() => null) : Promise.resolve(null);
  const header = optional(Promise.all([cluster, marked, api('status'), identity]));
  return { cluster, fleet, marked, identity, header };
}

async function refresh({ announce = false } = {}) {
  cancel();
  const { signal } = (loading = new AbortController());
  const own = (asked ??= askForHeader());
  const { header } = own;
  header.then(() => asked === own && (asked = undefined));
  const context = {
    ...place(),
    api: jsonApi(signal),
    cluster: own.cluster,
    marked: own.marked,
    identity: own.identity,
    // Every view samples, so that the charts have no gaps when the user returns to them.
    sampled: sample(signal),
    isOutdated: false,
  };
  // The header neither waits for the view nor fails with it.
  const shown = optional(Promise.resolve(hasLegend() || context.marked).then(() => views[context.view].show(context)));
  // A node that hangs would leave the wrong view until the timeout.
  if (outage) await showOutdated(outage);
  try {
    const answers = await header;
    if (answers instanceof Error) throw answers;
    await own.fleet.catch((error) => needsToken(error) && Promise.reject(error));
    if (signal.aborted) return;
    const [cluster, fleet, status, identity] = answers;
    showAccount(identity);
    lastAnswer = { cluster, status };
    outage = undefined;
    update(part('health'), verdict(cluster, fleet));
    showName(clusterName(cluster, status));
    const content = await shown;
    if (signal.aborted) return;
    if (needsToken(content)) throw content;
    part('sign-in').hidden = !isSigningIn;
    if (content instanceof Error) await showOutdated(content);
    else showView(content, Date.now());
  } catch (error) {
    if (signal.aborted) return;
    if (needsToken(error)) return askForToken();
    await showOutage(error instanceof Error ? error : new Error(String(error)));
  }
  if (announce) update(part('found'), part('view').querySelector('.count')?.textContent);
  if (live.checked && !document.hidden) timer = setTimeout(refresh, REFRESH_MS);
}

function open() {
  const { view, query } = place();
  const { title, search: placeholder, under = view } = views[view];
  update(part('title'), title(query));
  showName(part('cluster').textContent);
  for (const tab of document.querySelectorAll('nav a')) {
    tab.ariaCurrent = tab.getAttribute('href') === `#${under}` ? 'page' : null;
  }
  part('finder').hidden = !placeholder;
  Object.assign(search, { placeholder: placeholder ?? '', value: query.search ?? '' });
  showView('Loading…');
  update(part('found'));
  refresh();
}

/** Sorting, filtering and paging stay within a view, so they keep its content and the focus. */
function navigate() {
  leavePosition();
  const { view, query } = place();
  if (views[view].title(query) !== part('title').textContent) {
    open();
    part('title').focus();
    return;
  }
  search.value = query.search ?? '';
  // The next page is read from its top.
  const position = document.activeElement?.closest('.pager.bottom')?.parentElement?.querySelector('.count');
  if (position instanceof HTMLElement) position.focus();
  refresh({ announce: true });
}

/** @type {(chosen?: string) => void} */
function setTheme(chosen) {
  try {
    chosen ??= localStorage.theme;
    localStorage.theme = chosen ?? '';
  } catch {
    // A browser that refuses storage keeps the theme until the next load.
  }
  document.documentElement.dataset.theme = theme.value = chosen ?? '';
}

addEventListener('hashchange', navigate);
document.addEventListener('visibilitychange', () => !document.hidden && live.checked && refresh());
part('skip').addEventListener('click', () => part('title').focus());
part('view').addEventListener('change', ({ target }) => {
  if (!(target instanceof HTMLInputElement)) return;
  cancel();
  location.hash = toggled(place(), target);
});
part('sign-in').addEventListener('submit', (event) => {
  event.preventDefault();
  changeToken(token.value);
  refresh();
});
part('account').addEventListener('click', () => {
  if (hasToken()) {
    changeToken('');
    isSigningIn = false;
    update(part('view'));
    refresh();
    return;
  }
  // While the node demands a token, the form is all that the page has.
  isSigningIn = part('sign-in').hidden === true || !part('view').hasChildNodes();
  part('sign-in').hidden = !isSigningIn;
  if (isSigningIn) token.focus();
});
live.addEventListener('change', () => (live.checked ? refresh() : clearTimeout(timer)));
theme.addEventListener('change', () => setTheme(theme.value));
search.addEventListener('input', () => {
  history.replaceState(history.state, '', href(place(), { ...FIRST_PAGE, search: search.value || undefined }));
  cancel();
  timer = setTimeout(refresh, TYPING_PAUSE_MS, { announce: true });
});
setTheme();
useToken();
showAccount(null);
leavePosition();
open();
