/** The requests by which the node that coordinates a comparison asks each replica, and their responses. */

import type { InspectedCopy, InspectedLeaf } from '../../core/check/odd-copies.ts';
import type { DocumentDigest, LeafDigest } from '../../core/check/replica-digests.ts';
import type { HlcStamp } from '../../core/document/hlc-stamp.ts';
import type { DocumentDigestPage } from '../../storage/database/repair/leaf-digests.ts';
import { type DecodedValueOf, json } from '../peers/json-shapes.ts';
import { declarePeerRequest } from '../peers/typed-requests.ts';
import type { StoredLeaf } from '../services/replica-check.ts';

const optionalId = json.string.optional();
const stamp = json.objectOf<HlcStamp>({ ms: json.number, counter: json.number, node: json.string }).optional();
const leaf = { revision: json.string, digest: json.string.nullable() };
/** A database that was deleted or switched meanwhile has another identity. */
const address = { database: json.string, identity: json.string };

const requestShape = json.union('op', {
  /** Digests of consecutive ranges, which end at `bounds`. The last bound may be null, the end. Without bounds, the replica chooses them. */
  ranges: { ...address, after: optionalId, bounds: json.array(json.string.nullable()).optional() },
  list: { ...address, after: optionalId, through: optionalId },
  inspect: {
    ...address,
    documents: json.array(
      json.object({ id: json.string, elsewhere: json.array(json.object({ revision: json.string, stamp })) }),
    ),
  },
  catch_up: { ...address, peers: json.strings },
  leaf: { ...address, id: json.string, revision: json.string },
  repair: {
    ...address,
    from: json.strings,
    documents: json.array(json.object({ id: json.string, changed: json.strings, ended: json.strings })),
  },
  /** Asks the cluster's leader to record a difference. */
  record: { ...address, documents: json.number, nodes: json.strings },
});

export const checkResponseShapes = {
  ranges: json.object({
    group: json.string,
    logged: json.boolean,
    documents: json.number,
    bounds: json.array(json.string.nullable()),
    digests: json.array(json.string.nullable()),
  }),
  list: json.objectOf<DocumentDigestPage>({
    documents: json.array(
      json.objectOf<DocumentDigest>({ id: json.string, leaves: json.array(json.objectOf<LeafDigest>(leaf)) }),
    ),
    cutAt: optionalId,
  }),
  inspect: json.object({
    group: json.string,
    madeAtMs: json.number.optional(),
    copies: json.array(
      json.objectOf<InspectedCopy>({
        leaves: json.array(
          json.objectOf<InspectedLeaf>({ ...leaf, stamp, isProven: json.boolean, contents: json.string.optional() }),
        ),
        ended: json.strings,
        tombstones: json.strings,
        mayHaveForgotten: json.boolean,
      }),
    ),
  }),
  catch_up: json.object({ hasCaughtUp: json.boolean }),
  leaf: json.objectOf<StoredLeaf>({ base64: json.string.optional(), attachments: json.strings.optional() }),
  repair: json.object({}),
  record: json.object({}),
};

export type CheckRequest = DecodedValueOf<typeof requestShape>;
export type CheckOperation = CheckRequest['op'];
export type CheckRequestOf<Op extends CheckOperation> = Extract<CheckRequest, { op: Op }>;
export type CheckResponseOf<Op extends CheckOperation> = DecodedValueOf<(typeof checkResponseShapes)[Op]>;

/** Asks one node about one database. @throws TercetError, whose reason names the node */
export type AskReplica = <Op extends CheckOperation>(
  node: string,
  op: Op,
  fields: Omit<CheckRequestOf<Op>, 'op' | 'database' | 'identity'>,
) => Promise<CheckResponseOf<Op>>;

export const replicaCheckPeerRequest = declarePeerRequest('replicaCheck', {
  request: requestShape,
  response: json.object({}),
  /** A repair may fetch a whole database. A peer that falls silent ends its requests much earlier, with its link. */
  timeoutMs: 600_000,
  isRepeatable: true,
});
