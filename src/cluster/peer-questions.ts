/** Questions to other nodes over plain HTTP, for times when there is no stream between the nodes. */

import { request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { json as readJson } from 'node:stream/consumers';
import { nodeUrl, type Peer } from '../config/config.ts';
import { type CommittedMembership, committedMembershipShape } from '../log/group/removal.ts';
import { type JsonShape, json } from '../peers/json-shapes.ts';
import type { ConnectOptionsSource } from '../runtime/certificates.ts';
import { lookup } from '../runtime/name-lookups.ts';
import type { Clock } from '../runtime/ports.ts';

const waitMs = 1_000;
const attemptsMax = 8;

const welcomeShape = json.object({ uuid: json.string, vendor: json.object({ name: json.oneOf('Tercet') }) });
const maybeText = json.string.nullable().optional();
const nodesShape = json.object({
  node: json.string,
  nodes: json.array(json.object({ name: json.string, url: maybeText })),
});
const membershipShape = json.object({ membership: committedMembershipShape });
const leaderShape = json.object({ node: json.string, leader: maybeText });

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
  return (await ask(`${url}/`, {}, asker, welcomeShape))?.uuid;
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
  const answer = await ask(`${url}/_cluster`, proof, asker, nodesShape);
  if (answer === undefined) return undefined;
  const { node, nodes } = answer;
  const shown = nodes.flatMap((each) => {
    const known = typeof each.url === 'string' ? nodeUrl(each.url) : undefined;
    return known === undefined ? [] : [{ name: each.name, url: known }];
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
  return (await ask(`${url}/_cluster`, proof, asker, membershipShape))?.membership;
}

/**
 * The leader that a node knows, as it shows it at `GET /_cluster`; null: it knows none; undefined: it does not answer in time.
 */
export async function askForLeader(
  url: string,
  proof: Readonly<Record<string, string>>,
  asker: Asker,
): Promise<string | null | undefined> {
  const answer = await ask(`${url}/_cluster`, proof, asker, leaderShape);
  return answer && (answer.leader ?? null);
}

/**
 * Returns undefined if no JSON of that shape came in time. A peer that is not there yet is the ordinary case: nodes of a new cluster
 * start one after the other. `fetch` is not used, because nodes would start a tenth later for it.
 */
function ask<Answer>(
  url: string,
  headers: Readonly<Record<string, string>>,
  { clock, trust }: Asker,
  shape: JsonShape<Answer>,
): Promise<Answer | undefined> {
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
      resolve(shape.fits(value) ? value : undefined);
    };
    request.on('error', () => end());
    request.once('response', (answer) => {
      readJson(answer).then(end, () => end());
    });
    request.end();
  });
}
