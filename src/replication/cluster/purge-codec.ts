/** The JSON of purges in messages between replicas, for multi-leader and leaderless replication. */

import type { RevisionId } from '../../core/document/graph/revision.ts';
import type { ReplicatedPurge } from '../../storage/database/model.ts';
import { json } from '../peers/json-shapes.ts';

const revisions = json.array(json.stringOf<RevisionId>());

export const replicatedPurgesShape = json.array(
  json.objectOf<ReplicatedPurge>({ id: json.string, revisions, ancestors: revisions, timeMs: json.number }),
);

/** The fields of a ReplicatedPurgePage. */
export const purgePageFieldShapes = { purges: replicatedPurgesShape, through: json.string, hasMore: json.boolean };
