import { describe, expect, it } from 'vitest';
import type { RaftMemberProbeResult } from '../log/group/administration.ts';
import { asLogIndex, asRaftTerm } from '../log/group/raft/log-entry.ts';
import type { RaftGroup, RaftNodeStatus } from '../log/group/raft-group.ts';
import { promoteSelfToLeader } from './leader-promotion.ts';

const status = {
  self: 'n2',
  id: 'n2#bb',
  leader: undefined,
  commit: 90,
  lastIndex: 100,
  lastTerm: 4,
  role: 'follower',
  stopped: false,
  fencedOut: false,
  members: [{ id: 'n2#bb', name: 'n2', kind: 'voter' }],
} as unknown as RaftNodeStatus;

function member(name: string, answers: boolean, more: Partial<RaftMemberProbeResult> = {}): RaftMemberProbeResult {
  return { name, kind: 'voter', answers, ...more };
}

function groupOf(members: readonly RaftMemberProbeResult[], own: Partial<RaftNodeStatus> = {}) {
  const asked: string[] = [];
  const group: Pick<RaftGroup, 'status' | 'survey' | 'promote' | 'forcePromotion'> = {
    status: () => ({ ...status, ...own, ...(asked.length > 0 && { leader: 'n2' }) }),
    survey: async () => members,
    promote: async () => {
      asked.push('promote');
      return 'elected';
    },
    forcePromotion: async (voters) => {
      asked.push('force', ...voters);
      return 'elected';
    },
  };
  return { group: group as RaftGroup, asked };
}

const force = { dryRun: false, force: true };
const at = (index: number, term: number) => ({ last: { index: asLogIndex(index), term: asRaftTerm(term) } });

it('an ordinary promotion loses nothing, and fences the leader', async () => {
  const { group, asked } = groupOf([], { leader: 'n1' });
  const plan = { node: 'n2', leader: 'n1', may_lose: 'nothing', fenced: ['n1'] };
  const dry = await promoteSelfToLeader(group, { dryRun: true, force: false }, 'elected');
  expect(dry).toMatchObject({ ok: true, dry_run: true, uncommitted_entries_here: 10, ...plan });
  expect(asked).toEqual([]);
  const done = await promoteSelfToLeader(group, { dryRun: false, force: false }, 'elected');
  expect(done).toMatchObject({ outcome: 'elected', ...plan, leader: 'n2' });
  expect(asked).toEqual(['promote']);
});

it('an appointment does not wait until the successor has what only the leader had', async () => {
  const dryRun = { dryRun: true, force: false };
  const may = { may_lose: expect.stringContaining('only the old leader has') };
  expect(await promoteSelfToLeader(groupOf([], { leader: 'n1' }).group, dryRun, 'appointed')).toMatchObject(may);
  expect(await promoteSelfToLeader(groupOf([]).group, dryRun, 'elected')).toMatchObject(may);
});

it('is forced where a majority is gone, and says whom that fences and what they may have had', async () => {
  const { group, asked } = groupOf([member('n1', false), member('n2', true), member('n3', false)]);
  const dry = await promoteSelfToLeader(group, { dryRun: true, force: true }, 'elected');
  expect(dry).toMatchObject({
    ok: true,
    dry_run: true,
    known_only_to: [],
    fenced: ['n1', 'n3'],
    may_lose: expect.stringContaining('what only n1, n3 hold'),
  });
  expect(asked).toEqual([]);
  expect(await promoteSelfToLeader(group, force, 'elected')).toMatchObject({ ok: true, outcome: 'elected' });
  expect(asked).toEqual(['force']);
});

it('a forced leader keeps the voters that answer and have nothing that it lacks', async () => {
  const { group, asked } = groupOf([
    member('n1', true, at(99, 4)),
    member('n2', true, at(100, 4)),
    member('n3', true, at(101, 4)),
    ...['n4', 'n5', 'n6'].map((name) => member(name, false)),
  ]);
  expect(await promoteSelfToLeader(group, force, 'elected')).toMatchObject({
    goes_on_with: ['n1'],
    fenced: ['n3', 'n4', 'n5', 'n6'],
  });
  expect(asked).toEqual(['force', 'n1']);
});

it('says who of those that answer has more than this node', async () => {
  const { group } = groupOf([
    member('n1', false),
    member('n2', true, at(100, 4)),
    member('n3', false),
    member('n4', true, { kind: 'learner', ...at(107, 4) }),
    member('n5', true, { kind: 'learner', ...at(3, 5) }),
  ]);
  expect(await promoteSelfToLeader(group, { dryRun: true, force: true }, 'elected')).toMatchObject({
    known_only_to: ['n4: 7 entries more', 'n5: entries of a later term'],
  });
});

it('says what keeps nodes apart that run, since correcting that loses nothing', async () => {
  const { group } = groupOf([member('n1', false), member('n2', true), member('n3', true), member('n4', false)]);
  const whyApart = (name: string) => (name === 'n1' ? 'The nodes need the same secret.' : undefined);
  const asked = promoteSelfToLeader(group, { dryRun: true, force: true }, 'elected', undefined, whyApart);
  expect(await asked).toMatchObject({
    ok: true,
    correct_first: ['n1: The nodes need the same secret.', expect.stringMatching(/^n3: It runs, .* full disk/)],
  });
});

it('goes to a learner only by force, and only where no voter is left', async () => {
  const own = { members: [{ id: 'n2#bb', name: 'n2', kind: 'learner' }] } as unknown as RaftNodeStatus;
  const [self, witness] = [
    member('n2', true, { kind: 'learner' }),
    member('w', true, { kind: 'witness', ...at(101, 4) }),
  ];
  const alone = groupOf([member('n1', false), self, witness], own);
  expect(await promoteSelfToLeader(alone.group, { dryRun: true, force: true }, 'elected')).toMatchObject({
    ok: true,
    may_lose: expect.stringContaining('a learner: it may lack any of them'),
    known_only_to: ['w: 1 entries more, without their documents'],
  });
  expect(await promoteSelfToLeader(alone.group, force, 'elected')).toMatchObject({ ok: true, outcome: 'elected' });
  const besideVoter = groupOf([member('n1', true), self, member('n3', false)], own);
  await expect(promoteSelfToLeader(besideVoter.group, force, 'elected')).rejects.toMatchObject({
    reason: expect.stringContaining('n2 is a learner, which cannot lead'),
  });
  expect(besideVoter.asked).toEqual([]);
});

it('a removed node is told what it can be where nobody else is left', async () => {
  const removal = { by: 'n1', index: 5 };
  const { group } = groupOf([], { removal });
  await expect(promoteSelfToLeader(group, force, 'elected')).rejects.toMatchObject({
    code: 'removed_from_cluster',
    reason: expect.stringContaining('start it with --new-cluster'),
  });
});

it('is not forced while a majority answers, and says what does it instead', async () => {
  const { group, asked } = groupOf([member('n1', false), member('n2', true), member('n3', true, { kind: 'witness' })]);
  const dry = await promoteSelfToLeader(group, { dryRun: true, force: true }, 'elected');
  expect(dry).toMatchObject({ ok: false, refused: expect.stringContaining('2 of 3 voters') });
  await expect(promoteSelfToLeader(group, force, 'elected')).rejects.toMatchObject({
    code: 'precondition_failed',
    reason: expect.stringContaining('use "tercet promote n2" without --force'),
  });
  expect(asked).toEqual([]);
});

it('is forced where a majority answers but can elect nobody: a witness has counted for more than any voter has', async () => {
  const { group } = groupOf([
    member('n1', false),
    member('n2', true, at(100, 4)),
    member('w', true, { kind: 'witness', ...at(101, 4) }),
  ]);
  expect(await promoteSelfToLeader(group, { dryRun: true, force: true }, 'elected')).toMatchObject({
    ok: true,
    may_lose: expect.stringContaining('what only n1 hold'),
    known_only_to: ['w: 1 entries more, without their documents'],
  });
  expect(await promoteSelfToLeader(group, force, 'elected')).toMatchObject({ ok: true, outcome: 'elected' });
});

it('is not forced while another voter can be elected, and names that one', async () => {
  const { group } = groupOf([member('n1', false), member('n2', true, at(100, 4)), member('n3', true, at(101, 4))]);
  await expect(promoteSelfToLeader(group, force, 'elected')).rejects.toMatchObject({
    reason: expect.stringContaining('use "tercet promote n3" without --force'),
  });
});

const witness = { members: [{ id: 'n2#bb', name: 'n2', kind: 'witness' }] } as unknown as RaftNodeStatus;
const learner = { members: [{ id: 'n2#bb', name: 'n2', kind: 'learner' }] } as unknown as RaftNodeStatus;
const voters = [{ id: 'n1#aa', name: 'n1', kind: 'voter' }] as unknown as RaftNodeStatus['members'];
const otherDisk = { members: [{ id: 'n2#cc', name: 'n2', kind: 'voter' }] } as unknown as RaftNodeStatus;
const noMember = 'n2 is no member of the cluster: name a voter.';

describe.each([
  { who: 'a witness', own: witness, reason: 'n2 is a witness, which cannot lead: name a voter.' },
  {
    who: 'a learner',
    own: learner,
    reason: 'n2 is a learner, which cannot lead: make it a voter first, with "tercet node promote n2", or name one.',
  },
  {
    who: 'a leader that removes itself',
    own: { role: 'leader', leader: 'n2', members: voters } as const,
    reason: 'n2 leads only until its own removal is committed: name a voter.',
  },
  {
    who: 'one that a majority went on without',
    own: { fencedOut: true, leader: 'n1' },
    reason: 'A majority went on without n2: it is taken in again by itself.',
  },
  { who: 'a stranger', own: { members: voters }, code: 'not_found', reason: noMember },
  { who: 'one on a disk that is no member', own: otherDisk, code: 'not_found', reason: noMember },
  {
    who: 'one that has stopped',
    own: { stopped: true, members: [] },
    code: 'service_unavailable',
    reason: 'n2 takes no part in the cluster at the moment, and its log says why: name another node.',
  },
])('$who', ({ own, code = 'precondition_failed', reason }) => {
  it.each([true, false])('is not promoted, and a dry run says so before (forced: %s)', async (isForced) => {
    const { group, asked } = groupOf([member('n1', false), member('n2', true), member('n3', false)], own);
    const options = { dryRun: false, force: isForced };
    const dry = await promoteSelfToLeader(group, { ...options, dryRun: true }, 'elected');
    expect(dry).toMatchObject({ ok: false, dry_run: true, refused: reason });
    await expect(promoteSelfToLeader(group, options, 'elected')).rejects.toMatchObject({ code, reason });
    expect(asked).toEqual([]);
  });
});

it('a node that is no voter any more, and has not heard of it, is told so', async () => {
  const { group } = groupOf([], { leader: 'n1' });
  group.promote = async () => 'no_voter';
  await expect(promoteSelfToLeader(group, { dryRun: false, force: false }, 'elected')).rejects.toMatchObject({
    code: 'precondition_failed',
    reason: 'n2 is no voter as the cluster has it now: see who the members are, and name one.',
  });
});

describe('what other voters say of the leader, where nobody listens to this node', () => {
  const three = {
    members: ['n1', 'n2', 'n3'].map((name) => ({ id: name === 'n2' ? 'n2#bb' : name, name, kind: 'voter' })),
  };
  const own = three as unknown as RaftNodeStatus;
  const silent = [member('n1', false), member('n2', true), member('n3', false)];

  it('is not forced while a majority is led', async () => {
    const { asked, group } = groupOf(silent, own);
    const led = async () =>
      new Map([
        ['n1', 'n1'],
        ['n3', 'n1'],
      ]);
    await expect(promoteSelfToLeader(group, force, 'elected', led)).rejects.toMatchObject({
      code: 'precondition_failed',
      reason: expect.stringContaining('n1, n3 answer, and n1 leads them'),
    });
    expect(asked).toEqual([]);
  });

  it('ends a state in which all answer and nobody leads: by an election, and by force where that comes to nothing', async () => {
    const nobody = async () =>
      new Map([
        ['n1', null],
        ['n3', null],
      ]);
    const all = [member('n1', true), member('n2', true), member('n3', true)];
    const electable = groupOf(all, own);
    expect(await promoteSelfToLeader(electable.group, force, 'elected', nobody)).toMatchObject({ ok: true });
    expect(electable.asked).toEqual(['promote']);
    const stuck = groupOf(all, own);
    const promote = async () => 'not_elected' as const;
    expect(await promoteSelfToLeader({ ...stuck.group, promote }, force, 'elected', nobody)).toMatchObject({
      ok: true,
    });
    expect(stuck.asked).toEqual(['force']);
  });

  it('is not forced on a node that lacks what another one has, though nobody leads at the moment', async () => {
    const members = [member('n1', false), member('n2', true, at(100, 4)), member('n3', true, at(101, 4))];
    const { asked, group } = groupOf(members, own);
    const nobody = async () => new Map([['n3', null]]);
    await expect(promoteSelfToLeader(group, force, 'elected', nobody)).rejects.toMatchObject({
      code: 'precondition_failed',
      reason: expect.stringContaining('use "tercet promote n3" without --force'),
    });
    expect(asked).toEqual([]);
  });

  it('is not forced where another node wins the election that is tried first', async () => {
    const all = [member('n1', false), member('n2', true), member('n3', true)];
    const { asked, group } = groupOf(all, own);
    let leader: string | null = null;
    const promote = async () => {
      leader = 'n3';
      return 'not_elected' as const;
    };
    const told = async () => new Map([['n3', leader]]);
    expect(await promoteSelfToLeader({ ...group, promote }, force, 'elected', told)).toMatchObject({
      ok: false,
      outcome: 'not_elected',
    });
    expect(asked).toEqual([]);
  });
});
