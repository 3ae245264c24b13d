// What to do with a cluster that has no broker yet.

/** @import { Content, Context } from './types.js' */
import { block, code, element, heading, paragraph, quiet } from './dom.js';

/** An address goes into a shell command. */
const PLAIN_ADDRESS = /^[\w.:%[\]-]+$/;
const PLACEHOLDER = 'HOST:PORT';

/**
 * A click selects it. Browsers offer the clipboard only over HTTPS.
 * @type {(text: string) => Element}
 */
const copyable = (text) => element('pre', { class: 'copyable' }, text);

/** @type {(context: Context) => Promise<Content>} */
export async function welcome(context) {
  const [{ nodes }, fleet] = await Promise.all([context.cluster, context.marked]);
  // Lost brokers count as names, and a node that is not ready may just not know of any.
  if (fleet?.brokerNames !== 0 || !nodes.some(({ status }) => status?.ready && status.counts.brokers === 0)) return block();
  const addresses = nodes.map(({ clientAddress }) => clientAddress?.match(PLAIN_ADDRESS)?.[0] ?? PLACEHOLDER);
  const list = addresses.join(';');
  return block(
    heading('No broker is registered'),
    paragraph('Give brokers and clients this setting:'),
    copyable(`namesrvAddr=${list}`),
    addresses.includes(PLACEHOLDER) && quiet(`${PLACEHOLDER} stands for a node that has published no address; set its `, code('advertiseAddress'), '.'),
    paragraph("Start a real broker, in RocketMQ's directory:"),
    copyable(`sh bin/mqbroker -n '${list}'`),
    paragraph('Or simulate some, without Java:'),
    copyable(`raft-namesrv play -n '${list}'`));
}
