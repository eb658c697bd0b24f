/** Questions to other nodes over plain HTTP, for times when there is no stream between the nodes. */

import { request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { json } from 'node:stream/consumers';
import { nodeUrl, type Peer } from '../config/config.ts';
import { type CommittedMembership, readMembership } from '../log/group/removal.ts';
import type { ConnectOptionsSource } from '../runtime/certificates.ts';
import { lookup } from '../runtime/name-lookups.ts';
import type { Clock } from '../runtime/ports.ts';

const waitMs = 1_000;
const attemptsMax = 8;

export interface Asker {
  readonly clock: Clock;
  readonly trust: ConnectOptionsSource;
}

/** Asks several times, because a busy node may answer the next time. If no process listens, all attempts fail at once. */
export async function askAgain<Answer>(ask: () => Promise<Answer | undefined>): Promise<Answer | undefined> {
  for (let attempt = 1; ; attempt += 1) {
    const answer = await ask();
    if (answer !== undefined || attempt === attemptsMax) return answer;
  }
}

/** The cluster uuid that a peer shows at `GET /`; undefined when it does not answer in time or is something else. */
export async function askPeerUuid(url: string, asker: Asker): Promise<string | undefined> {
  const { uuid, vendor } = (await ask(`${url}/`, {}, asker)) as {
    uuid?: unknown;
    vendor?: { name?: unknown };
  };
  return typeof uuid === 'string' && vendor?.name === 'Tercet' ? uuid : undefined;
}

/**
 * The nodes of a cluster, as one of them shows them at `GET /_cluster`; undefined when it does not answer in time.
 * @param proof headers that prove this node
 */
export async function askForNodes(
  url: string,
  proof: Readonly<Record<string, string>>,
  asker: Asker,
): Promise<readonly Peer[] | undefined> {
  const { node, nodes } = (await ask(`${url}/_cluster`, proof, asker)) as { node?: unknown; nodes?: unknown };
  if (typeof node !== 'string' || !Array.isArray(nodes)) return undefined;
  const shown = nodes.flatMap((each: Partial<Peer>) => {
    const known = typeof each?.url === 'string' ? nodeUrl(each.url) : undefined;
    return typeof each?.name === 'string' && known !== undefined ? [{ name: each.name, url: known }] : [];
  });
  // The node answers at this URL, whatever it believes about its own address.
  return [...shown.filter(({ name }) => name !== node), { name: node, url }];
}

/** The members that a node counts, as it shows them at `GET /_cluster`; undefined: no answer, or the node is no member itself. */
export async function askForMembership(
  url: string,
  proof: Readonly<Record<string, string>>,
  asker: Asker,
): Promise<CommittedMembership | undefined> {
  const { membership } = (await ask(`${url}/_cluster`, proof, asker)) as { membership?: unknown };
  return readMembership(membership);
}

/**
 * The leader that a node knows, as it shows it at `GET /_cluster`; null: it knows none; undefined: it does not answer in time.
 */
export async function askForLeader(
  url: string,
  proof: Readonly<Record<string, string>>,
  asker: Asker,
): Promise<string | null | undefined> {
  const { leader, node } = (await ask(`${url}/_cluster`, proof, asker)) as {
    leader?: unknown;
    node?: unknown;
  };
  if (typeof node !== 'string') return undefined;
  return typeof leader === 'string' ? leader : null;
}

/**
 * Returns an empty object if no JSON object came in time. A peer that is not there yet is the ordinary case: nodes of a new cluster
 * start one after the other. `fetch` is not used, because nodes would start a tenth later for it.
 */
function ask(
  url: string,
  headers: Readonly<Record<string, string>>,
  { clock, trust }: Asker,
): Promise<object> {
  return new Promise((resolve) => {
    const send = url.startsWith('https:') ? httpsRequest : httpRequest;
    const request = send(url, {
      agent: false,
      ...trust(),
      headers: { ...headers, accept: 'application/json' },
      lookup,
    });
    const cancel = clock.after(waitMs, () => request.destroy());
    const end = (value?: unknown) => {
      cancel();
      resolve(typeof value === 'object' && value !== null ? value : {});
    };
    request.on('error', () => end());
    request.once('response', (answer) => {
      json(answer).then(end, () => end());
    });
    request.end();
  });
}
