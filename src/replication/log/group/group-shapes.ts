/** JSON validators for Raft members and log positions from peers, shared by the codecs of Raft messages, RPCs and snapshots. */

import { json } from '../../peers/json-shapes.ts';
import { isNodeId, isPeerUrl } from './node-id.ts';
import type { LogIndex, RaftMember, RaftMembership, RaftSnapshotMetadata, RaftTerm } from './raft/log-entry.ts';

const isCount = (value: unknown) => typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
const index = json.satisfying((value): value is LogIndex => isCount(value), 'an index');
const term = json.satisfying((value): value is RaftTerm => isCount(value), 'a term');

export const nodeIdShape = json.satisfying(isNodeId, 'the id of a member');
export const peerUrlShape = json.satisfying(isPeerUrl, 'the address of a node');
export const raftMemberKindShape = json.oneOf('voter', 'witness', 'learner');
export const logPositionShape = json.object({ index, term });

const member = json.objectOf<RaftMember>({ id: nodeIdShape, kind: raftMemberKindShape, url: peerUrlShape.optional() });
export const raftMembershipShape = json.objectOf<RaftMembership>({
  members: json.array(member),
  lineage: term,
  leftBehind: json.array(member).optional(),
});

export const snapshotMetadataShape = json.objectOf<RaftSnapshotMetadata>({
  index,
  term,
  membership: raftMembershipShape.optional(),
  epochs: json.array(json.object({ term, leader: nodeIdShape, firstIndex: index })),
});
