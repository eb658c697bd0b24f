/** Declares the management RPCs of a Raft group (hello, join, transfer, membership change), which rpc-endpoint.ts serves. */

import { type DecodedValueOf, json } from '../../peers/json-shapes.ts';
import { declarePeerRequest } from '../../peers/typed-requests.ts';
import { logPositionShape, nodeIdShape, peerUrlShape, raftMemberKindShape } from './group-shapes.ts';
import type { LeadershipTransferOutcome, MembershipChangeOutcome } from './raft/events.ts';
import type { MembershipChange } from './raft/membership.ts';

export type RaftGroupRpcRequest = DecodedValueOf<typeof raftGroupRpcPeerRequest.request>;
export type RaftGroupRpcResponse = DecodedValueOf<typeof raftGroupRpcPeerRequest.response>;
export type RaftJoinRequest = DecodedValueOf<typeof joining>;
export type RaftHelloResponse = DecodedValueOf<typeof hello>;
/** Only the leader itself makes the other changes. */
export type RequestableMembershipChange = Exclude<MembershipChange, { kind: 'demote' | 'leave_behind' }>;

const [node, partner, url] = [nodeIdShape, nodeIdShape.optional(), peerUrlShape.optional()];

/** `was`: the kind of member that the node was before a membership was forced without it. */
const joining = json.object({ id: node, url, was: raftMemberKindShape.optional() });

const hello = json.object({
  id: node,
  /** All nodes that it was told of, itself included, in order. */
  names: json.strings,
  /** The founders of its group; undefined: it has no group. */
  founders: json.array(node).optional(),
  /** The end of its log. */
  last: logPositionShape.optional(),
});

const change = json.unionOf<RequestableMembershipChange, 'kind'>('kind', {
  add_learner: { node, url },
  add_witness: { node, url, partner },
  promote_learner: { node, partner },
  move: { node, url: peerUrlShape },
  remove: { node },
});

export const raftGroupRpcPeerRequest = declarePeerRequest('raftGroupRpc', {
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
    transfer: { outcome: json.stringOf<LeadershipTransferOutcome>() },
    change: { outcome: json.stringOf<MembershipChangeOutcome>() },
  }),
  // A change of members waits for a majority to have it on disk.
  timeoutMs: 5_000,
});
