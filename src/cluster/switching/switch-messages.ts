/** The messages between nodes during a switch of strategy. participant.ts sends and answers them. */

import { json, type ValueOf } from '../../peers/json-shapes.ts';
import { declareRequest } from '../../peers/typed-requests.ts';
import type { FormerFeed } from '../../replication/former-feeds.ts';
import { positionFields } from '../position-fields.ts';
import { standingMsMax } from './core/leading.ts';
import type { Standing } from './core/standing.ts';

export interface ToldStanding extends Standing {
  readonly documents: number;
  /** Once the feed has ended: what its readers need to go on in the next one. */
  readonly feed?: Pick<FormerFeed, 'chapters' | 'landmarks'> | undefined;
}

export type Asked = ValueOf<typeof switchQuestionMessage.request>;

const closed = json.number;
const sources = json.array(json.object({ node: json.string, incarnation: json.string }));
const held = json.object({ ...positionFields, counters: json.string });

export const switchQuestionMessage = declareRequest('switchQuestion', {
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
      gather: { closed, ends: json.array(json.object({ ...positionFields, node: json.string })) },
      reach: { closed, at: json.object(positionFields) },
    }),
  }),
  response: json.objectOf<ToldStanding>({
    own: held,
    copy: held.optional(),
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
      .objectOf<NonNullable<ToldStanding['feed']>>({
        chapters: json.array(json.object({ name: json.string, after: json.number })),
        landmarks: json.array(json.tuple(json.number, json.number)).optional(),
      })
      .optional(),
  }),
  timeoutMs: standingMsMax,
  isRepeatable: true,
});

export const switchFeedMessage = declareRequest('switchFeed', {
  request: json.object({ name: json.string, base: json.string, since: json.string }),
  response: json.object({
    rows: json.array(json.tuple(json.number, json.string, json.strings)),
    since: json.string,
  }),
  timeoutMs: 10_000,
  isRepeatable: true,
});
