// The overall verdict on nodes, brokers and topics: badges for the header, and notices for the first view.

/** @import { Cluster, Content, Fleet, Group, Mark } from './types.js' */
import { badge, block, code, element, joined, notice } from './dom.js';
import { counted, firstOf } from './format.js';
import { brokerLink, bySeverity, topicLink } from './marks.js';
import { natural } from './order.js';
import { link } from './place.js';

const LISTED_NAMES_MAX = 5;
const MARKED = { marked: true };
const UNWRITABLE = { unwritable: true };

/** @typedef {{ mark: Mark, groups: Group[] }} Finding */

/**
 * Counts each broker name once, under its most severe mark. The most severe finding is first.
 * @type {(fleet: Fleet) => Finding[]}
 */
function findings(fleet) {
  const marked = fleet.groups.filter((group) => group.marks.length > 0);
  const byMark = Map.groupBy(marked, (group) => bySeverity(group.marks)[0].id);
  return bySeverity([...byMark.keys()]).map((mark) => ({ mark, groups: byMark.get(mark.id) ?? [] }));
}

/** @type {(finding: Finding) => string} */
const summary = ({ mark, groups }) => `${counted(groups.length, 'broker name')} ${mark.phrase}`;

/** @type {(fleet: Fleet) => string} */
const unwritableSummary = (fleet) => `${counted(fleet.unwritableTopics.count, 'topic')} not writable`;

/** @type {(lost: Fleet['lostTopics'] | undefined) => string | false} */
const lostSummary = (lost) => lost !== undefined && (lost.count > 0 || lost.incomplete)
  && `${lost.count > 0 ? `${lost.incomplete ? 'at least ' : ''}${counted(lost.count, 'topic')}` : 'topics may be'} without a route`;

/**
 * A topic may be read-only on purpose, so it is an outage only if a broker has failed too.
 * @type {(found: Finding[]) => 'bad' | 'warn'}
 */
const unwritableLevel = (found) => (found.some(({ mark }) => mark.level === 'bad') ? 'bad' : 'warn');

/** @type {(cluster: Cluster) => Content} */
function nodesBadge(cluster) {
  if (cluster.healthy) return null;
  const hasLeader = cluster.nodes.some((node) => node.status?.leader != null);
  const alerted = cluster.alerts.filter((alert) => !alert.acknowledgedForSeconds).flatMap((alert) => alert.node ?? []);
  const ids = [...new Set(alerted)].sort((a, b) => a - b);
  const which = ids.length > 0 && `: ${ids.length > 1 ? 'nodes' : 'node'} ${ids.join(', ')}`;
  return link('nodes', {}, hasLeader ? badge('warn', ['Degraded', which]) : badge('bad', 'No leader'));
}

/** @type {(cluster: Cluster, fleet: Fleet | null) => Content} */
export function verdict(cluster, fleet) {
  if (!fleet) return joined([nodesBadge(cluster), badge('warn', 'Broker health unknown')], ' ');
  const found = findings(fleet);
  const hasUnwritable = fleet.unwritableTopics.count > 0;
  const zones = fleet.strandedZones?.length;
  const [worst, ...others] = found;
  if (cluster.healthy && !hasUnwritable && !zones) {
    if (!worst) return badge('good', 'Healthy');
    if (worst.mark.level === 'info') return link('brokers', MARKED, badge('info', `Healthy, ${summary(worst)}`));
  }
  const more = others.flatMap(({ groups }) => groups).length;
  const lost = lostSummary(fleet.lostTopics);
  return joined([
    nodesBadge(cluster),
    worst && link('brokers', MARKED, badge(worst.mark.level, [summary(worst), more > 0 && `, ${more} more marked`])),
    lost && link('topics', {}, badge('bad', lost)),
    hasUnwritable && link('topics', UNWRITABLE, badge(unwritableLevel(found), unwritableSummary(fleet))),
    zones > 0 && link('nodes', {}, badge('warn', `${counted(zones, 'zone')} not writable`)),
  ], ' ');
}

/** @type {(names: string[], total: number, toLink: (name: string) => Element) => Content} */
const someLinks = (names, total, toLink) => firstOf(names.toSorted(natural).slice(0, LISTED_NAMES_MAX).map(toLink), total);

/**
 * Names the topics that lost their last route with one broker name, or with any.
 * @type {(lost: Fleet['lostTopics'] | undefined, broker?: string) => Content}
 */
export function lostNotice(lost, broker) {
  const summary = lostSummary(lost);
  return lost && summary && notice('bad',
    element('strong', { class: 'sentence' }, link('topics', { broker }, summary)),
    lost.count > 0 && [': ', someLinks(lost.names, lost.count, topicLink)], '.',
    lost.incomplete && ' This node does not remember them all. Ask one that ran when the broker was lost.');
}

/** @type {(fleet: Fleet | null) => Content} */
export function fleetNotices(fleet) {
  if (!fleet) return null;
  const found = findings(fleet);
  const { count, names } = fleet.unwritableTopics;
  return [
    found.map((finding) => notice(finding.mark.level,
      element('strong', {}, link('brokers', MARKED, summary(finding)), ': '),
      someLinks(finding.groups.map((group) => group.broker), finding.groups.length, brokerLink), '.')),
    lostNotice(fleet.lostTopics),
    count > 0 && notice(unwritableLevel(found),
      element('strong', {}, link('topics', UNWRITABLE, unwritableSummary(fleet)), ': '),
      someLinks(names, count, topicLink), '.'),
    fleet.strandedZones?.map(({ zone, topics }) => notice('warn',
      element('strong', {}, `${counted(topics.count, 'topic')} not writable in zone ${zone}: `),
      someLinks(topics.names, topics.count, topicLink), '.')),
  ];
}

/**
 * Explains the topics that are routed to a master that lacks them. That is no mark, so the verdict ignores it.
 * @type {(unlisted: Fleet['unlisted']) => Element}
 */
export function unlistedNotices(unlisted = []) {
  const findings = unlisted.slice(0, LISTED_NAMES_MAX).map(({ broker, topics: { count, names } }) =>
    ['The master of ', brokerLink(broker), ` does not list ${counted(count, 'routed topic')}: `, someLinks(names, count, topicLink), '. ']);
  const more = unlisted.length - findings.length;
  return block(findings.length > 0 && notice('warn', findings, more > 0 && `The same goes for ${counted(more, 'more master')}. `,
    "A send creates such a topic again, with the producer's default of 4 queues, and sends to other queues fail for a while. Create it with ",
    code('mqadmin updateTopic'), ', or remove its route with ', code('raft-namesrv topics delete'), '.'));
}
