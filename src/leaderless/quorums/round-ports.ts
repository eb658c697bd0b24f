/** Connects write-round.ts and read-round.ts to the services of a real node. */

import type { Digest } from '../../document/graph/revision.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { Handoff } from '../hints/handoff.ts';
import type { Delivery } from '../messages/delivery.ts';
import { digestHere, documentHere } from '../messages/holding.ts';
import type { Joining } from '../messages/joining.ts';
import type { ReplicaCaller } from '../messages/replica-caller.ts';
import type { Liveness } from '../owners/liveness.ts';
import type { ReplicaSets } from '../owners/replica-sets.ts';
import type { ReadRoundPorts } from './read-round.ts';
import type { WriteRoundPorts } from './write-round.ts';

export interface RoundParts {
  readonly self: string;
  readonly clock: Clock;
  readonly caller: ReplicaCaller;
  readonly delivery: Delivery;
  readonly handoff: Handoff;
  readonly joining: Joining;
  readonly liveness: Liveness;
}

export function writeRoundPorts(
  { clock, delivery, handoff, liveness, self }: RoundParts,
  sets: ReplicaSets,
): WriteRoundPorts {
  return {
    self,
    clock,
    liveness,
    send: delivery.send,
    isMember: (node) => sets.isMember(node),
    keepHints: (owner, set, revisions) => handoff.keep(owner, set, revisions),
  };
}

export function readRoundPorts(
  { caller, clock, delivery, joining, liveness, self }: RoundParts,
  sets: ReplicaSets,
  { digest, onRepair }: { readonly digest: Digest; readonly onRepair: () => void },
): ReadRoundPorts {
  return {
    self,
    digest,
    clock,
    caller,
    liveness,
    digestHere,
    documentHere,
    onRepair,
    send: delivery.send,
    isMember: (node) => sets.isMember(node),
    joinHere: (set, revisions, done) => void joining.joinHere(set, revisions).then(done),
    fetchContents(from, set, revisions, done) {
      const hasContents = revisions.some(({ attachments }) => attachments.length > 0);
      if (hasContents) void joining.fetchContents(from, set, revisions).then(done);
      else done();
    },
    bury: (to, set, { id, tombstones }, done) => void joining.bury(to, set, id, tombstones).then(done),
  };
}
