/** Brings back a version that stands aside: a node has refused it, or has lost it. */

import type { Revision } from '../../document/graph/revision.ts';
import { adopt } from './arrivals.ts';
import { edit } from './edits.ts';
import type { Entry, Writing } from './entry.ts';
import { merged } from './merges.ts';
import { dismissed } from './offers.ts';

export function retried(entry: Entry, rev: Revision, writing: Writing): Entry {
  const refused = entry.refused?.find((each) => each.rev === rev);
  if (!refused) return entry;
  const rest = dismissed(entry, rev);
  const { base, history, ...version } = refused;
  // A lost revision keeps its id, so several devices can bring it back without a conflict.
  const again = history
    ? adopt(rest, {
        id: entry.id,
        history,
        sides: 0,
        versions: [{ ...version, isOwn: true, isLost: true }],
        unsent: [rev],
      })
    : edit(rest, { ...refused, parents: base ? [base] : [] }, writing).entry;
  return merged(again, writing);
}
