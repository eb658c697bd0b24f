/** The rare requests between the nodes of a group, beside the messages of their cores. caller.ts sends and answers them. */

import { json, type ValueOf } from '../../peers/json-shapes.ts';
import { declareRequest } from '../../peers/typed-requests.ts';
import { logPositionShape, memberKindShape, nodeIdShape, peerUrlShape } from './group-shapes.ts';
import type { MembershipOutcome, TransferOutcome } from './raft/events.ts';
import type { MembershipChange } from './raft/membership.ts';

export type GroupCall = ValueOf<typeof groupCallMessage.request>;
export type CallAnswer = ValueOf<typeof groupCallMessage.response>;
export type Joining = ValueOf<typeof joining>;
export type Hello = ValueOf<typeof hello>;
/** Only the leader itself makes the other changes. */
export type RequestedChange = Exclude<MembershipChange, { kind: 'demote' | 'leave_behind' }>;

const [node, partner, url] = [nodeIdShape, nodeIdShape.optional(), peerUrlShape.optional()];

/** `was`: the kind of member that the node was before a membership was forced without it. */
const joining = json.object({ id: node, url, was: memberKindShape.optional() });

const hello = json.object({
  id: node,
  /** All nodes that it was told of, itself included, in order. */
  names: json.strings,
  /** The founders of its group; undefined: it has no group. */
  founders: json.array(node).optional(),
  /** The end of its log. */
  last: logPositionShape.optional(),
});

const change = json.unionOf<RequestedChange, 'kind'>('kind', {
  add_learner: { node, url },
  add_witness: { node, url, partner },
  promote_learner: { node, partner },
  move: { node, url: peerUrlShape },
  remove: { node },
});

export const groupCallMessage = declareRequest('groupCall', {
  request: json.union('op', {
    /** Who are you, and which group are you in? */
    hello: {},
    /** Take me in, one step further: I have a new disk, or a membership was forced without me. */
    join: { joining },
    transfer: { to: node.optional() },
    change: { change },
  }),
  response: json.union('kind', {
    hello: { hello },
    /** The node that was asked does not lead. */
    elsewhere: {},
    transfer: { outcome: json.stringOf<TransferOutcome>() },
    change: { outcome: json.stringOf<MembershipOutcome>() },
  }),
  // A change of members waits for a majority to have it on disk.
  timeoutMs: 5_000,
});
