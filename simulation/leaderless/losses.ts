/**
 * Finds which copies of an acknowledged write were lost, and when.
 *
 *     w=2, by n1 and n2     n2 destroyed ──── n4 in its place is filled       n1 wiped ──── filled again
 *                           1 of 2 gone       none gone                       1 of 2 gone: the write must be there
 *
 * The promise of W holds while fewer than W copies are lost at once, because the next replica is filled from so many others
 * that one of them has the write. The data of a removed node does not count any more, even while the node runs. A write that a
 * former owner acknowledged alone never counted.
 */

import type { LeaderlessRecord, LeaderlessWrite } from './history.ts';
import type { WriteAnswer } from './messages.ts';
import type { LeaderlessOracle } from './oracle.ts';

export type AcknowledgedQuorumWrite = Pick<LeaderlessWrite, 'at' | 'settings'> & {
  readonly answer: Pick<Extract<WriteAnswer, { durableOn: unknown }>, 'durableOn' | 'standIns'>;
};

interface Gone {
  readonly from: number;
  readonly until: number;
}

/** Whether W of the copies were lost at the same time, at any moment until `until`. */
export function isDestroyed(write: AcknowledgedQuorumWrite, oracle: LeaderlessOracle, until: number): boolean {
  const { answer, settings } = write;
  const gone = answer.durableOn.map((node) => goneOf(write, node, oracle));
  const lossSpans = gone.flat().filter(({ from }) => from <= until);
  return lossSpans.some(({ from }) => {
    const isGone = (times: readonly Gone[]) => times.some((each) => each.from <= from && from < each.until);
    return gone.filter(isGone).length >= settings.w;
  });
}

function goneOf(write: AcknowledgedQuorumWrite, node: string, oracle: LeaderlessOracle): readonly Gone[] {
  const { at } = write;
  if (isStrayCopy(write, node, oracle)) return [{ from: at, until: Number.POSITIVE_INFINITY }];
  return oracle.losses.flatMap((loss) => {
    if (loss.node !== node) return [];
    // Writes after the replacement of a disk are on the new disk.
    const isLost = loss.at >= at || (loss.isGone && loss.until > at);
    return isLost ? [{ from: Math.max(at, loss.at), until: loss.until }] : [];
  });
}

/** Whether the copy never counted: its node was no owner any more, or stood in although it was no member. */
function isStrayCopy({ answer, at }: AcknowledgedQuorumWrite, node: string, oracle: LeaderlessOracle): boolean {
  return answer.standIns.includes(node) ? !oracle.wasMember(node, at) : !oracle.wasOwner(node, at);
}

/**
 * Leaves out answers that came only from nodes whose places others have taken. With W = 1 or R = 1, or if there are several
 * such nodes, they continue by themselves until they are stopped. Such a read proves nothing, and such a write may turn up
 * later or not.
 */
export function withoutStrays(
  records: readonly LeaderlessRecord[],
  oracle: LeaderlessOracle,
): readonly LeaderlessRecord[] {
  return records.flatMap((record): LeaderlessRecord[] => {
    const { answer, at } = record;
    if (answer.kind === 'met' && record.kind === 'write') {
      const isStray = answer.durableOn.every((node) => isStrayCopy({ ...record, answer }, node, oracle));
      return [isStray ? { ...record, answer: { ...answer, kind: 'partial' } } : record];
    }
    if (answer.kind !== 'answered' || answer.from.length === 0) return [record];
    return answer.from.some((node) => oracle.wasOwner(node, at)) ? [record] : [];
  });
}
