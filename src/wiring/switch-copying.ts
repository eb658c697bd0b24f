/** Lets a node gather and copy a database whose strategy is being switched, and lets its peers copy from it. */

import { type CopyingContext, NodeSwitchCopying } from '../cluster/switching/copying.ts';
import type { NodeIndexes } from '../indexes/indexes.ts';
import { liveRecordsMessage } from '../log/state-transfer/live-codec.ts';
import { LiveSource } from '../log/state-transfer/live-source.ts';
import { stateSourceDefaults } from '../log/state-transfer/source.ts';
import { BaseGathering } from '../multi-leader/gathering/gathering.ts';
import type { Inbox } from '../peers/inbox.ts';
import type { Parts } from '../runtime/parts.ts';

interface Context extends Omit<CopyingContext, 'beginGathering' | 'indexCopy'> {
  readonly inbox: Inbox;
  readonly indexes: NodeIndexes;
}

export function addSwitchCopying(parts: Parts, context: Context): NodeSwitchCopying {
  const { inbox, indexes } = context;
  const source = parts.add(new LiveSource({ ...context, settings: stateSourceDefaults }));
  inbox.answer(liveRecordsMessage, (from, request) => source.serve(from, request));
  return parts.add(
    new NodeSwitchCopying({
      ...context,
      beginGathering: (replica, identity) => new BaseGathering(context, { replica, identity }),
      indexCopy: (copy, replica) => indexes.buildLike(copy, replica),
    }),
  );
}
