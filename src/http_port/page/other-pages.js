// Links to the pages of the other members, for when this page's node is gone.

/** @import { Cluster, Content } from './types.js' */
import { element, joined } from './dom.js';

/** @type {(url: URL | Location) => boolean} */
const isLoopback = ({ hostname }) => /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);

/**
 * The links keep the current view. `own` is the ID of the node that served the page.
 * @type {(cluster: Cluster, own: number) => Content}
 */
export function otherPages({ nodes }, own) {
  const ownAddress = nodes.find(({ id }) => id === own)?.httpAddress;
  // If the node reached nobody, it may itself have been cut off.
  const wasAlone = nodes.every(({ id, status }) => id === own || !status);
  const links = nodes.filter(({ status }) => status || wasAlone).flatMap(({ id, httpAddress }) => {
    const href = `${location.protocol}//${httpAddress}/${location.hash}`;
    if (id === own || !httpAddress || httpAddress === ownAddress || !URL.canParse(href)) return [];
    // Another host's loopback address would lead to the reader's own machine.
    if (isLoopback(new URL(href)) && !isLoopback(location)) return [];
    return element('a', { href }, `node ${id}`);
  });
  const advice = wasAlone ? ' It could not reach the other nodes. If they still run, open' : ' Open';
  return links.length > 0 && [advice, ' the page of ', joined(links, ' or '), '.'];
}
