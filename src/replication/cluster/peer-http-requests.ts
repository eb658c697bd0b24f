/**
 * Asks another node over plain HTTP for its cluster's uuid, members or leader. The wiring of a node uses it where no
 * peer stream exists: at the start, for `--join`, and before a forced promotion. The node stores what it learns, so
 * it asks for a digest of each answer. Nodes before 0.6.0 send none.
 */

import { request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { buffer } from 'node:stream/consumers';
import { normalizeNodeUrl, type PeerNode } from '../../core/config/config.ts';
import { contentDigestOf, wantedContentDigest } from '../../core/runtime/content-digest.ts';
import { sharedDnsLookup } from '../../core/runtime/dns-lookups.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import { type CommittedMembership, committedMembershipShape } from '../log/group/removal.ts';
import { type JsonShape, json } from '../peers/json-shapes.ts';
import type { LinkDamageRecorder } from '../peers/link-damage.ts';

const timeoutMs = 1_000;
const attemptsMax = 8;

const welcomeShape = json.object({ uuid: json.string, vendor: json.object({ name: json.oneOf('Tercet') }) });
const maybeText = json.string.nullable().optional();
const nodesShape = json.object({
  node: json.string,
  nodes: json.array(json.object({ name: json.string, url: maybeText })),
});
const membershipShape = json.object({ membership: committedMembershipShape });
const leaderShape = json.object({ node: json.string, leader: maybeText });

export interface PeerHttpRequestContext {
  readonly clock: Clock;
  readonly linkDamage: Pick<LinkDamageRecorder, 'record'>;
  readonly tlsOptions: TlsConnectOptionsSource;
}

/** Asks several times, because a busy node may answer the next time. Without a pause, all attempts fail at once if no process listens. */
export async function retryUntilPeerResponds<Result>(
  request: () => Promise<Result | undefined>,
  pause?: () => Promise<unknown>,
): Promise<Result | undefined> {
  for (let attempt = 1; ; attempt += 1) {
    const response = await request();
    if (response !== undefined || attempt === attemptsMax) return response;
    await pause?.();
  }
}

/** The cluster uuid that a peer shows at `GET /`; undefined when it does not answer in time or is something else. */
export async function fetchClusterUuid(url: string, context: PeerHttpRequestContext): Promise<string | undefined> {
  return (await fetchJson(`${url}/`, {}, context, welcomeShape))?.uuid;
}

/**
 * The nodes of a cluster, as one of them shows them at `GET /_cluster`; undefined when it does not answer in time.
 * @param proof headers that prove this node
 */
export async function fetchClusterNodeUrls(
  url: string,
  proof: Readonly<Record<string, string>>,
  context: PeerHttpRequestContext,
): Promise<readonly PeerNode[] | undefined> {
  const response = await fetchJson(`${url}/_cluster`, proof, context, nodesShape);
  if (response === undefined) return undefined;
  const { node, nodes } = response;
  const peers = nodes.flatMap((each) => {
    const known = typeof each.url === 'string' ? normalizeNodeUrl(each.url) : undefined;
    return known === undefined ? [] : [{ name: each.name, url: known }];
  });
  // The node answers at this URL, whatever it believes about its own address.
  return [...peers.filter(({ name }) => name !== node), { name: node, url }];
}

/** The members that a node counts, as it shows them at `GET /_cluster`; undefined: no answer, or the node is no member itself. */
export async function fetchCommittedMembership(
  url: string,
  proof: Readonly<Record<string, string>>,
  context: PeerHttpRequestContext,
): Promise<CommittedMembership | undefined> {
  return (await fetchJson(`${url}/_cluster`, proof, context, membershipShape))?.membership;
}

/** Null: the node knows no leader. Undefined: it does not answer in time. */
export async function fetchLeaderKnownToPeer(
  url: string,
  proof: Readonly<Record<string, string>>,
  context: PeerHttpRequestContext,
): Promise<string | null | undefined> {
  const response = await fetchJson(`${url}/_cluster`, proof, context, leaderShape);
  return response && (response.leader ?? null);
}

/**
 * Returns undefined if no JSON of that shape came in time. A peer that is not there yet is the ordinary case: nodes of a new cluster
 * start one after the other. `fetch` is not used, because nodes would start a tenth of a second later for it.
 */
function fetchJson<Result>(
  url: string,
  headers: Readonly<Record<string, string>>,
  { clock, linkDamage, tlsOptions }: PeerHttpRequestContext,
  shape: JsonShape<Result>,
): Promise<Result | undefined> {
  return new Promise((resolve) => {
    const send = url.startsWith('https:') ? httpsRequest : httpRequest;
    const request = send(url, {
      agent: false,
      ...tlsOptions(),
      headers: { ...headers, accept: 'application/json', 'want-content-digest': wantedContentDigest },
      lookup: sharedDnsLookup,
    });
    const cancel = clock.after(timeoutMs, () => request.destroy());
    const end = (value?: unknown) => {
      cancel();
      resolve(shape.fits(value) ? value : undefined);
    };
    request.on('error', () => end());
    request.once('response', (response) => {
      const digest = response.headers['content-digest'];
      const parse = (bytes: Buffer): unknown => {
        if (digest === undefined || digest === contentDigestOf(bytes)) return JSON.parse(bytes.toString());
        linkDamage.record(new URL(url).origin, new Error('an answer fails its digest'));
        return undefined;
      };
      buffer(response)
        .then(parse)
        .then(end, () => end());
    });
    request.end();
  });
}
