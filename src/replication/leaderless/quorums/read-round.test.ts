import { expect, it } from 'vitest';
import { buildLeaderlessSettings } from '../../../../simulation/leaderless/settings.ts';
import type { RevisionWithPath } from '../../../core/leaderless/replica-leaves.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import type { BatchedPeerReply } from '../messages/peer-call-batcher.ts';
import type { DigestReadResponse } from '../messages/response-codec.ts';
import type { LeaderlessDatabaseHandle, LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import { type QuorumReadPorts, QuorumReadRound } from './read-round.ts';

type Ports = QuorumReadPorts<RevisionWithPath, LeaderlessDatabaseHandle>;

const settings = buildLeaderlessSettings({ n: 3, r: 3, w: 1 }, 3);
const set: LeaderlessReplicaSet<LeaderlessDatabaseHandle> = {
  database: { name: 'carts', leaderless: undefined },
  identity: 'carts-1',
  settings,
  since: '',
  owners: ['n1', 'n2', 'n3'],
  fallbackNodes: [],
  isOwner: true,
  isCaughtUp: true,
};

function unasked(): never {
  throw new Error('nobody asks for this');
}

/** Starts a read of a document that does not exist: n1 asks all three replicas. */
function begun(isMember: (node: string) => boolean) {
  const asked = new Map<string, (reply: BatchedPeerReply<DigestReadResponse>) => void>();
  const decided: unknown[] = [];
  const ports: Ports = {
    self: 'n1',
    digest: sha256Digest128,
    clock: systemClock,
    isMember,
    liveness: { sortByPreference: (nodes) => nodes, hedgeDelayMs: () => 10_000 },
    localDigest: () => undefined,
    *localDocument() {
      yield;
      return { revisions: [], grave: [] };
    },
    caller: { digest: (to, _, done) => void asked.set(to, done), read: unasked, documents: unasked },
    send: unasked,
    applyLocally: unasked,
    fetchAttachments: unasked,
    sendGrave: unasked,
    onRepair: unasked,
  };
  new QuorumReadRound(ports, { set, settings, id: 'c1' }, ({ kind, from }) => decided.push([kind, from])).begin();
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
