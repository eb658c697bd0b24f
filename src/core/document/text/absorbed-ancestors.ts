/**
 * Keeps a merge of texts from trusting a parent that the rule `merge` has absorbed. That rule meets shared texts on replicas of 0.5.0,
 * and where a text merge falls back on it. It lets a side whose text a third side continues go into the winner, without its words:
 *
 *     A ───── M        M has only the text of A. Compared with its ancestor B, it would seem to have deleted the words of B
 *     B ──┬───┘
 *         └── C
 *
 * This file joins the Yjs states where they tell. Elsewhere text-ancestry.ts finds that M has taken its text, and the conflict stays.
 */

import type { JsonObject } from '../json/json-values.ts';
import { createEmptyYjsDoc, decodeStoredYjsState, yjsDocHasAllEditsOf, yjsDocHasTextOf } from './shared-text.ts';
import { predatesTextErasure } from './text-erasures.ts';
import type { TextMergeAncestry } from './text-merge.ts';

/** Leaves out the ancestors whose edits a side lacks. Undefined when the states of the sides cannot be joined without these. */
export function withoutAbsorbedAncestors(
  sides: readonly JsonObject[],
  ancestry: TextMergeAncestry,
): TextMergeAncestry | undefined {
  const stateOf = (body: JsonObject) => decodeStoredYjsState(body) ?? createEmptyYjsDoc();
  const states = sides.map(stateOf);
  const isShared = (body: JsonObject) => {
    const ancestor = stateOf(body);
    return states.every((state) => yjsDocHasAllEditsOf(state, ancestor));
  };
  const bodies = ancestry.bodies.filter(isShared);
  if (bodies.length === ancestry.bodies.length) return ancestry;
  const areJoinable = states.every(
    (state, at) =>
      typeof sides[at]!.yjs === 'string' &&
      yjsDocHasTextOf(state, sides[at]!) &&
      !states.some((other) => predatesTextErasure(state.store.clients, other.store.clients)),
  );
  return areJoinable ? { bodies } : undefined;
}
