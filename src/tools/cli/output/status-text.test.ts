import { expect, test } from 'vitest';
import {
  type ClusterStatusResponse,
  isClusterHealthy,
  type PolledNodeStatus,
} from '../../../core/overview/status-responses.ts';
import { formatClusterStatus } from './status-text.ts';

const nodes = [
  { name: 'n1', url: null, kind: 'voter', lag_entries: null, lag_ms: null },
  { name: 'n2', url: 'http://10.0.0.2:5984', kind: 'voter', lag_entries: 0, lag_ms: 0 },
  { name: 'n3', url: 'http://10.0.0.3:5984', kind: 'voter', lag_entries: 12, lag_ms: 1_540 },
];
const leader: ClusterStatusResponse = {
  node: 'n1',
  version: '0.3.0',
  ...{ region_name: null, region: null, topology: null, links: [] },
  ...{ filling: null, missing_votes: null, disk: null },
  ...{ left_behind: [], silent_nodes: [], silent_regions: [] },
  acknowledgement_total: 2,
  kind: 'voter',
  removed: null,
  awaits_admission: false,
  split: null,
  role: 'leader',
  term: 4,
  leader: 'n1',
  leader_choice: 'elected',
  has_quorum: true,
  commit: 120,
  applied: 120,
  quorum: { voters: 3, needed: 2, in_touch: 2 },
  epochs: [
    { term: 2, leader: 'n3#0a1b2c3d', first_index: 1 },
    { term: 4, leader: 'n1#0a1b2c3d', first_index: 57 },
  ],
  acknowledgement: {
    ledger: { ack: 'semi-sync', followers: 'majority', on_timeout: 'fail' },
    log: { ack: 'async', on_timeout: 'block' },
  },
  nodes,
};
const follower: ClusterStatusResponse = { ...leader, node: 'n2', role: 'follower', has_quorum: null, applied: 118 };

function seen(name: string, cluster: ClusterStatusResponse | undefined): PolledNodeStatus {
  return { name, url: `http://${name}:5984`, cluster };
}

const plain = { isStyled: false };

test('every node has a row, the leader says how far the others are, and who is silent is named', () => {
  const text = formatClusterStatus([seen('n1', leader), seen('n2', follower), seen('n3', undefined)], plain);
  expect(text).toBe(`n1 leads in term 4, with a quorum (2 of 3 voters); committed up to 120.

NODE  ROLE         TERM  APPLIED  LAG         LEADER  URL             VERSION
n1    leader       4     120      -           n1      http://n1:5984  0.3.0
n2    follower     4     118      0           n1      http://n2:5984  0.3.0
n3    unreachable  -     -        12 (1.5 s)  -       http://n3:5984  -

Led by: n3 from 1 (term 2), n1 from 57 (term 4)
Acknowledged: ledger semi-sync(majority), late: fail; log async, late: block
`);
});

test('a region with several nodes is shown with its leader, by the node that knows the latest one', () => {
  const region = { name: 'seoul', term: 1, leader: 'n1', nodes: [{ name: 'n1' }, { name: 'n2' }] };
  const later = { ...region, term: 2, leader: 'n2' };
  const text = formatClusterStatus(
    [seen('n1', { ...leader, region }), seen('n2', { ...follower, region: later })],
    plain,
  );
  expect(text).toContain('\nRegion seoul: n2 leads (n1, n2)\n');
});

test('a region is led although one of its nodes has lost touch with the leader', () => {
  const region = { name: 'seoul', term: 2, leader: 'n2', nodes: [] };
  const lost = { ...region, leader: null };
  const both = [seen('n1', { ...leader, region: lost }), seen('n2', { ...follower, region })];
  expect([isClusterHealthy(both), isClusterHealthy(both.toReversed()), isClusterHealthy(both.slice(0, 1))]).toEqual([
    true,
    true,
    false,
  ]);
});

test('a node that is bootstrapping is named, and does not pass for a voter of its region', () => {
  const disks = [{ name: 'n1' }, { name: 'n2', kind: 'voter' }, { name: 'n2', kind: 'learner' }];
  const region = { name: 'seoul', term: 1, leader: 'n1', nodes: disks };
  const filled = { ...follower, filling: 'this node is bootstrapping, and waits for seoul' };
  const text = formatClusterStatus([seen('n1', { ...leader, region }), seen('n2', filled)], plain);
  expect(text).toContain('Region seoul: n1 leads (n1, n2 as learner)\n');
  expect(text).toContain('n2 is bootstrapping, and waits for seoul.\n');
  expect(text).toMatch(/^n2 .* seoul$/m);
});

test('databases that the answer leaves out are counted', () => {
  const many = { ...leader, acknowledgement_total: 10_000 };
  expect(formatClusterStatus([seen('n1', many)], plain)).toContain('late: block; and 9998 more\n');
});

test('links that are behind, or that bring nothing, are told with the time since when', () => {
  const links = [
    { from: 'berlin', changes_pending: 0, lag_ms: 0, error: null },
    { from: 'oregon', changes_pending: 12, lag_ms: 300, error: null },
    { from: 'paris', changes_pending: null, lag_ms: 65_000, error: 'http://n6:5984: silent for 30000 ms' },
  ];
  expect(formatClusterStatus([seen('n1', { ...leader, links })], plain)).toContain(
    '\n\nn1 lacks 12 changes of oregon (0.3 s)\nn1 gets no changes of paris (65.0 s): http://n6:5984: silent for 30000 ms\n',
  );
});

test('a topology that does not hold is told once, with the reason', () => {
  const topology = { name: 'star:soul', detour: 'there is no region soul' };
  const text = formatClusterStatus([seen('n1', { ...leader, topology }), seen('n2', { ...follower, topology })], plain);
  expect(text.match(/^Regions copy .*/gm)).toEqual([
    'Regions copy from all others, not as --topology star:soul says: there is no region soul.',
  ]);
  const held = { name: 'ring', detour: null };
  expect(formatClusterStatus([seen('n1', { ...leader, topology: held })], plain)).not.toContain('--topology');
});

test('a member that takes no part in the group is told from a node that is none', () => {
  const away = { ...follower, kind: null };
  const text = formatClusterStatus([seen('n1', leader), seen('n2', away), seen('n9', away)], plain);
  expect(text).toMatch(/^n2 +no part/m);
  expect(text).toMatch(/^n9 +no member/m);
  expect(formatClusterStatus([seen('n2', { ...away, disk: 'read-only: disk_full' })], plain)).toMatch(/^n2 +no part/m);
});

test('what has no vote, or no documents, is shown as that', () => {
  const rows = ['learner', 'witness'].map((kind) => seen('n2', { ...follower, kind }));
  const text = formatClusterStatus([seen('n1', leader), ...rows], plain);
  expect(text.match(/^n2 {4}(.*?) {2}/gm)?.map((row) => row.slice(6).trim())).toEqual(['learner', 'witness']);
});

test('of two that say they lead, the one of the higher term does', () => {
  const old = { ...leader, node: 'n3', term: 3, leader: 'n3' };
  const text = formatClusterStatus([seen('n1', leader), seen('n3', old)], plain);
  expect(text).toMatch(/^n1 leads in term 4/);
  expect(text).toMatch(/n3 {4}deposed/);
});

test('a leader without a quorum, and nobody who leads, are told', () => {
  const alone = { ...leader, has_quorum: false };
  expect(formatClusterStatus([seen('n1', alone)], plain)).toMatch(/without a quorum/);
  const nobody = { ...follower, role: 'candidate', leader: null };
  const text = formatClusterStatus([{ name: 'n2', url: null, cluster: nobody }], plain);
  expect(text).toMatch(/^Nobody leads: /);
  expect(text).toMatch(/n2 {4}candidate {2}4 {5}118 {6}- {4}- {7}- {4}0\.3\.0\n$/);
});

test('nodes that choose their leader in different ways are named', () => {
  const other = { ...follower, leader_choice: 'appointed' };
  expect(formatClusterStatus([seen('n1', leader), seen('n2', follower)], plain)).not.toContain('Warning');
  expect(formatClusterStatus([seen('n1', leader), seen('n2', other), seen('n3', undefined)], plain)).toContain(
    'Warning: leaders are chosen in different ways (n1 elected, n2 appointed): start all nodes with the same',
  );
});

test('a node that was removed says so, and what to do', () => {
  const advice = 'n2 was removed from the cluster (n1 says so): ask another node.';
  const gone = { ...follower, leader: null, kind: null, removed: { by: 'n1', advice } };
  const text = formatClusterStatus([seen('n1', { ...leader, nodes: nodes.slice(0, 1) }), seen('n2', gone)], plain);
  expect(text).toMatch(/^n1 leads in term 4/);
  expect(text).toMatch(/n2 {4}removed {2}/);
  expect(text).toContain(`\n${advice}\n`);
});

test('a peer that is in another group is shown as that, and does not count as a leader', () => {
  const advice = 'n3 belongs to another group than n1: start one of them with an empty data directory.';
  const split = { nodes: [{ name: 'n3', url: 'http://n3:5984' }], advice };
  const elsewhere = { ...leader, node: 'n3', term: 9, leader: 'n3' };
  const both = [seen('n1', { ...leader, split }), seen('n2', { ...follower, split })];
  const text = formatClusterStatus([...both, { ...seen('n3', elsewhere), isStranger: true }], plain);
  expect(text).toMatch(/^n1 leads in term 4/);
  expect(text).toMatch(/^n1 +leader/m);
  expect(text).toMatch(/^n3 +other group +9/m);
  expect(text.split(advice)).toHaveLength(2);
});

test('a node that nobody has taken in yet says how to do that', () => {
  const waiting = { ...follower, node: 'n4', kind: null, leader: null, awaits_admission: true };
  expect(formatClusterStatus([seen('n4', waiting)], plain)).toMatch(
    /^n4 is no member yet: take it in with "tercet node add n4=http:\/\/n4:5984 --url URL", the URL of a member/,
  );
});

test('only a terminal gets escape sequences', () => {
  const rows = [seen('n1', leader), seen('n3', undefined)];
  expect(formatClusterStatus(rows, plain)).not.toContain('\u001b');
  const styled = formatClusterStatus(rows, { isStyled: true });
  const codes = ['0', '1', '2', '31'].map((code) => `\u001b[${code}m`);
  expect(codes.reduce((text, code) => text.replaceAll(code, ''), styled)).toBe(formatClusterStatus(rows, plain));
  expect(styled).toContain('\u001b[31mn3');
});
