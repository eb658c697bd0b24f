/** The peer messages for switching a database's replication strategy; switch-participant.ts sends and answers them. */

import type { PreSwitchFeed } from '../../../core/replication/pre-switch-feeds.ts';
import { type DecodedValueOf, json } from '../../peers/json-shapes.ts';
import { declarePeerRequest } from '../../peers/typed-requests.ts';
import { feedPositionFieldSchemas } from '../feed-position-fields.ts';
import { strategySwitchStatusTimeoutMs } from './core/switch-leader.ts';
import type { StrategySwitchNodeStatus } from './core/switch-status.ts';

export interface StrategySwitchStepResponse extends StrategySwitchNodeStatus {
  readonly documents: number;
  /** Once the feed has ended: the data that its readers need to go on in the next one. */
  readonly feed?: Pick<PreSwitchFeed, 'chapters' | 'landmarks'> | undefined;
}

export type StrategySwitchStepRequestEnvelope = DecodedValueOf<typeof strategySwitchStepPeerRequest.request>;

const closed = json.number;
const sources = json.array(json.object({ node: json.string, incarnation: json.string }));
const positionAndCounts = json.object({ ...feedPositionFieldSchemas, counters: json.string });

export const strategySwitchStepPeerRequest = declarePeerRequest('strategySwitchStep', {
  request: json.object({
    name: json.string,
    reference: json.number,
    /** The `prepare` in force, if there is one. */
    prepared: json.number.optional(),
    roles: json.object({ baseNode: json.string, sources }).optional(),
    question: json.union('op', {
      standing: {},
      shut: { closed },
      end: { closed },
      gather: { closed, ends: json.array(json.object({ ...feedPositionFieldSchemas, node: json.string })) },
      reach: { closed, at: json.object(feedPositionFieldSchemas) },
    }),
  }),
  response: json.objectOf<StrategySwitchStepResponse>({
    own: positionAndCounts,
    copy: positionAndCounts.optional(),
    isFollower: json.boolean.optional(),
    bytes: json.number,
    freeBytes: json.number.optional(),
    isFull: json.boolean.optional(),
    bytesCopied: json.number.optional(),
    changesToGather: json.number.optional(),
    hindrance: json.string.optional(),
    isStuck: json.boolean.optional(),
    documents: json.number,
    feed: json
      .objectOf<NonNullable<StrategySwitchStepResponse['feed']>>({
        chapters: json.array(json.object({ name: json.string, after: json.number })),
        landmarks: json.array(json.tuple(json.number, json.number)).optional(),
      })
      .optional(),
  }),
  timeoutMs: strategySwitchStatusTimeoutMs,
  isRepeatable: true,
});

export const baseReplicaFeedPagePeerRequest = declarePeerRequest('baseReplicaFeedPage', {
  request: json.object({ name: json.string, base: json.string, since: json.string }),
  response: json.object({ rows: json.array(json.tuple(json.number, json.string, json.strings)), since: json.string }),
  timeoutMs: 10_000,
  isRepeatable: true,
});
