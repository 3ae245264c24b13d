// Shows the view that the address names, and keeps it current.

import { badge, notice, time, update } from './dom.js';
import { health, views } from './views.js';

const REFRESH_MS = 2000;
const ANSWER_WITHIN_MS = 10000;
const TYPING_PAUSE_MS = 200;

const part = (id) => document.getElementById(id);
let timer;
let loading = new AbortController();

// The address holds all state of a view, so a link or the back button restores it.
function place() {
  const [, name, query] = location.hash.match(/^#?([^?]*)(.*)/);
  return { name: Object.hasOwn(views, name) ? name : 'nodes', query: Object.fromEntries(new URLSearchParams(query)) };
}

// The path is relative, so the page works behind a proxy under any prefix.
async function get(path, query, cancelled) {
  const signal = AbortSignal.any([cancelled, AbortSignal.timeout(ANSWER_WITHIN_MS)]);
  const response = await fetch(`api/v1/${path}?${new URLSearchParams(query)}`, { signal, cache: 'no-store' })
    .catch(() => Promise.reject(new Error('this node is not responding')));
  if (!response.ok) throw new Error((await response.text()).trim() || `status ${response.status}`);
  return response.json();
}

function cancel() {
  clearTimeout(timer);
  loading.abort();
}

async function refresh({ announce = false } = {}) {
  cancel();
  const { signal } = (loading = new AbortController());
  const { name, query } = place();
  const api = (path, parameters = {}) => get(path, parameters, signal);
  const [cluster, own] = [api('cluster'), api('status')];
  try {
    const [all, status, content] = await Promise.all([cluster, own, views[name].show({ api, query, cluster })]);
    if (signal.aborted) return;
    update(part('health'), health(all));
    update(part('view'), content);
    const doubt = !status.ready || status.leader == null;
    update(part('problem'), doubt && notice('warn', `Node ${status.nodeId} serves this page, and its data may be stale. `,
      status.ready ? 'It has no leader.' : 'It is not ready.'));
    update(part('updated'), `Read only. From node ${status.nodeId} at `, time(Date.now()), ' UTC.');
    if (announce) update(part('found'), part('count')?.textContent);
    part('view').classList.remove('outdated');
  } catch (error) {
    if (signal.aborted) return;
    update(part('health'), badge('bad', 'Unknown'));
    update(part('problem'), notice('bad', `This data is out of date. Try another node: ${error.message}.`));
    part('view').classList.add('outdated');
  }
  if (part('live').checked && !document.hidden) timer = setTimeout(refresh, REFRESH_MS);
}

function open() {
  const { name, query } = place();
  const { title, search, under = name } = views[name];
  update(part('title'), title(query));
  document.title = `${title(query)} · raft-namesrv`;
  for (const tab of document.querySelectorAll('nav a')) tab.ariaCurrent = tab.hash === `#${under}` ? 'page' : null;
  part('finder').hidden = !search;
  Object.assign(part('search'), { placeholder: search ?? '', value: query.search ?? '' });
  update(part('view'), 'Loading…');
  update(part('found'));
  refresh();
}

function setTheme(chosen) {
  try {
    chosen ??= localStorage.theme;
    localStorage.theme = chosen ?? '';
  } catch {
    // A browser that refuses storage keeps the theme until the next load.
  }
  document.documentElement.dataset.theme = part('theme').value = chosen ?? '';
}

addEventListener('hashchange', () => {
  open();
  part('title').focus();
});
document.addEventListener('visibilitychange', () => !document.hidden && part('live').checked && refresh());
part('skip').addEventListener('click', () => part('title').focus());
part('live').addEventListener('change', ({ target }) => (target.checked ? refresh() : clearTimeout(timer)));
part('theme').addEventListener('change', ({ target }) => setTheme(target.value));
part('search').addEventListener('input', ({ target }) => {
  history.replaceState(null, '', `#${place().name}?${new URLSearchParams({ search: target.value })}`);
  cancel();
  timer = setTimeout(refresh, TYPING_PAUSE_MS, { announce: true });
});
setTheme();
open();
