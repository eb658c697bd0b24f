import { expect, it } from 'vitest';
import { digest128 } from '../../runtime/digest.ts';
import { systemClock } from '../../runtime/system-clock.ts';
import type { HeldRevision } from '../core/held-revisions.ts';
import { settingsFrom } from '../core/presets.ts';
import type { ToldDigest } from '../messages/answer-codec.ts';
import type { Reply } from '../messages/call-batches.ts';
import type { OwnedDatabase, ReplicaSet } from '../owners/replica-sets.ts';
import { ReadRound, type ReadRoundPorts } from './read-round.ts';

type Ports = ReadRoundPorts<HeldRevision, OwnedDatabase>;

const settings = settingsFrom({ n: 3, r: 3, w: 1 }, 3);
const set: ReplicaSet<OwnedDatabase> = {
  database: { name: 'carts', leaderless: undefined },
  identity: 'carts-1',
  settings,
  since: '',
  owners: ['n1', 'n2', 'n3'],
  standIns: [],
  isOwner: true,
  isWhole: true,
};

function unasked(): never {
  throw new Error('nobody asks for this');
}

/** Starts a read of a document that does not exist: n1 asks all three replicas. */
function begun(isMember: (node: string) => boolean) {
  const asked = new Map<string, (reply: Reply<ToldDigest>) => void>();
  const decided: unknown[] = [];
  const ports: Ports = {
    self: 'n1',
    digest: digest128,
    clock: systemClock,
    isMember,
    liveness: { preferred: (nodes) => nodes, patienceMs: () => 10_000 },
    digestHere: () => undefined,
    *documentHere() {
      yield;
      return { revisions: [], grave: [] };
    },
    caller: {
      digest: (to, _, done) => void asked.set(to, done),
      read: unasked,
      documents: unasked,
    },
    send: unasked,
    joinHere: unasked,
    fetchContents: unasked,
    bury: unasked,
    onRepair: unasked,
  };
  new ReadRound(ports, { set, settings, id: 'c1' }, ({ kind, from }) => decided.push([kind, from])).begin();
  const answers = [{ kind: 'no_document' } as const];
  const tell = (node: string) => asked.get(node)!({ kind: 'answered', answers, elapsedMs: 1 });
  return { decided, tell };
}

it('is decided when all who were asked say the same', () => {
  const { decided, tell } = begun(() => true);
  tell('n2');
  tell('n3');
  expect(decided).toEqual([['agreed', ['n1', 'n2', 'n3']]]);
});

it('does not count what one said that was taken out of the cluster before the others did', () => {
  const out = new Set<string>();
  const { decided, tell } = begun((node) => !out.has(node));
  tell('n2');
  out.add('n2');
  tell('n3');
  expect(decided).toEqual([['unreached', ['n1', 'n3']]]);
});

it('does not count what one says that was taken out of the cluster meanwhile', () => {
  const out = new Set<string>();
  const { decided, tell } = begun((node) => !out.has(node));
  tell('n2');
  out.add('n3');
  tell('n3');
  expect(decided).not.toEqual([['agreed', ['n1', 'n2', 'n3']]]);
});
