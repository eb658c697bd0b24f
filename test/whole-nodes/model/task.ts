/**
 * What one task may look like after people have ticked, unticked, deleted and created it in turn. Its edits carry no token, so
 * many are equal. A turn is certain if it was acknowledged, and no excuse covers its loss.
 *
 * 1. A live leaf shows the state that a certain turn wrote, unless a later turn has read that state.
 * 2. No live leaf is a revision that a certain turn has replaced.
 * 3. A default is no side of a conflict.
 */

import { BrokenPromise, type Excuse } from './broken-promise.ts';
import { type Documents, mustKnow, type Revision, type Write } from './documents.ts';

export const taskIdPrefix = 'task-';

export interface Turn {
  readonly write: Write;
  readonly state: 'open' | 'done' | 'deleted';
}

/** @param turns in their order @param live the live leaves of the task @returns the excuses that the task needs */
export function judgeTask(documents: Documents, turns: readonly Turn[], live: readonly Revision[]): Excuse[] {
  if (live.length > 1 && live.some(({ state }) => state === 'default'))
    throw new BrokenPromise('deleted revisions stay deleted', `a default stands in ${JSON.stringify(live)}`);
  const possible = turns.filter(({ write }) => write.outcome !== 'refused');
  return possible.flatMap((turn, place) => {
    const { state, write } = turn;
    if (write.outcome !== 'acknowledged' || write.excuse !== undefined) return [];
    const detail = `${write.token} made ${write.id} ${write.read._rev} ${state}, but it has ${JSON.stringify(live)}`;
    if (live.some(({ _rev }) => _rev === write.read._rev))
      throw new BrokenPromise(
        state === 'deleted' ? 'deleted revisions stay deleted' : 'acknowledged writes stay',
        detail,
      );
    const readLater = possible.slice(place + 1).map((later) => later.write.read);
    if (state === 'deleted' || [...live, ...readLater].some((revision) => revision.state === state)) return [];
    const excuse = excuseOf(documents, turn, possible.toSpliced(place, 1));
    if (excuse === undefined) throw new BrokenPromise('acknowledged writes stay', detail);
    return [excuse];
  });
}

function excuseOf(documents: Documents, { state, write }: Turn, others: readonly Turn[]): Excuse | undefined {
  const rivals = others.filter((other) => other.state !== state).map((other) => other.write);
  const isOverruled = rivals.some((rival) => !mustKnow(rival, write) && documents.mayOverrule(rival, write));
  return isOverruled ? 'a concurrent write won' : undefined;
}
