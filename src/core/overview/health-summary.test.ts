import { expect, test } from 'vitest';
import { alertsOfCause, findingAlertRules } from '../../../test/support/alert-rules.ts';
import { findingLabelsOf } from './finding-labels.ts';
import { englishClusterHealthTexts } from './health-messages.ts';
import { koreanClusterHealthTexts } from './health-messages-korean.ts';
import { type ClusterHealthSummary, summarizeClusterHealth } from './health-summary.ts';
import type { ClusterOverview, ClusterOverviewNode, NodeHealth } from './overview.ts';
import type { ClusterStatusResponse } from './status-responses.ts';

/** How a node differs from a healthy one in a cluster of three that n1 leads. */
type Change = Partial<ClusterStatusResponse> & {
  readonly health?: Partial<NodeHealth>;
  readonly silent?: Partial<ClusterOverviewNode>;
};
type Changes = Readonly<Partial<Record<'n1' | 'n2' | 'n3' | 'all', Change>>>;

const names = ['n1', 'n2', 'n3'] as const;
const members = names.map((name) => ({ name, url: null, kind: 'voter', lag_entries: 0, lag_ms: 0 }));
const healthy: NodeHealth = {
  ...{ counted_at: '', room: null, certificate: null, linked: [], refusals: [], needs: [], databases: {} },
  ...{ damaged_values: 0, changes: 0, hints: 0, failing_replications: 0, open_conflicts: 0 },
};

function nodeOf(name: string, { health, silent, ...change }: Change): ClusterOverviewNode {
  const known = { name, url: `http://${name}`, region: change.region_name ?? null };
  if (silent) return { ...known, answers: false, last_heard_ms: 9_000, ...silent };
  const cluster = {
    ...{ node: name, version: '1', kind: 'voter', removed: null, awaits_admission: false, split: null },
    ...{ role: name === 'n1' ? 'leader' : 'follower', term: 1, leader: 'n1', leader_choice: 'elected' },
    ...{ has_quorum: true, quorum: null, acknowledgement: {}, commit: 9, applied: 9, nodes: members },
    ...{ region_name: null, region: null, topology: null, links: [], filling: null, missing_votes: null },
    ...{ disk: null, left_behind: [], silent_nodes: [], silent_regions: [], acknowledgement_total: 0 },
    epochs: [{ term: 1, leader: 'n1#aa', first_index: 1 }],
    ...change,
  };
  return { ...known, answers: true, cluster, health: { ...healthy, ...health } };
}

function overviewOf(changes: Changes): ClusterOverview {
  return { node: 'n2', at: '', nodes: names.map((name) => nodeOf(name, { ...changes.all, ...changes[name] })) };
}

function askN2(changes: Changes, words = englishClusterHealthTexts): ClusterHealthSummary {
  return summarizeClusterHealth(overviewOf(changes), words, (milliseconds) => `T-${milliseconds}`);
}

const dead = { silent: {} };
const unled = { role: 'follower', leader: null };
const empty = { ...unled, kind: null, nodes: [], commit: 0 };
const disk = (cause: string) => ({ ...empty, disk: `read-only: ${cause}` });
const region = { name: 'seoul', term: 1, leader: 'n2', nodes: members.slice(1) };
const wideRegion = { ...region, nodes: members };
const ledger = { databases: 3, example: 'ledger' };
const needing = (...needs: NodeHealth['needs']) => ({ health: { needs } });
const owned = { ...ledger, owners: ['n2', 'n3'], stand_ins: [], w: 2, pw: 0 };
const none = { databases: 0, names: [] };
const carts = { databases: 900, names: ['carts'] };
const placed = (owners: readonly string[], counts = {}) => ({
  health: { placements: [{ ...carts, owners, wanted: owners.length, r: 2, filling: none, ...counts }] },
});
const notes = { health: { databases: { 'multi-leader': 1 } } };
const behind = (from: string) => ({ links: [{ from, changes_pending: 5, lag_ms: 6_000, error: null }] });
const secrets = (...fingerprints: string[]) => ({ health: { secret_fingerprints: fingerprints } });
const writes = 'All databases take writes.';
const notHere = 'Single-leader databases take no writes or linearizable reads through n2.';
const unconfirmed = 'Too few nodes are in reach to confirm writes to ledger and 2 more.';

const lastPoint = (overdue: boolean, damaged = false) => ({
  health: {
    backups: [{ target: '/backups', age_ms: 900_000, complete: true, overdue, verified: { age_ms: 5, damaged } }],
  },
});
const checked = (ageMs: number, differing = { databases: 0, names: [] as readonly string[] }) => ({
  health: { check: { has_run: true, equal_age_ms: ageMs, differing, nodes: ['n3'] } },
});
const failing = (check: string) => ({ health: { not_ready: { [check]: 'it waits' } } });
const onDisks = (disks: number) => ({
  health: { acknowledging_disks: [{ ...carts, strategy: 'multi-leader', disks } as const] },
});

const table: readonly (readonly [
  ClusterHealthSummary['cause'],
  ClusterHealthSummary['tone'],
  Changes,
  says: string,
])[] = [
  ['well', 'good', {}, `3 nodes answer, and n1 leads. ${writes}`],
  ['unreached', 'bad', { all: dead }, 'unknown'],
  ['silent', 'warn', { n3: dead }, `n3 has not answered since T-9000. ${writes} No further voter`],
  ['silent', 'bad', { n3: dead, all: needing({ ...ledger, followers: 'all' }) }, unconfirmed],
  ['silent', 'warn', { n3: dead, all: needing({ ...ledger, followers: 1 }) }, writes],
  ['silent', 'bad', { n3: dead, all: needing(owned) }, unconfirmed],
  ['silent', 'warn', { n3: dead, all: needing({ ...owned, stand_ins: ['n1'] }) }, writes],
  ['silent', 'bad', { n3: dead, all: needing({ ...owned, stand_ins: ['n1'], pw: 2 }) }, unconfirmed],
  ['late', 'warn', { n1: { silent: { late: true } } }, 'The next answer will show'],
  ['leaderSilent', 'bad', { n1: dead }, notHere],
  ['electing', 'bad', { all: unled }, 'take no writes'],
  ['notAppointed', 'bad', { n1: dead, n3: { commit: 10 }, all: { leader_choice: 'appointed' } }, 'promote n3'],
  ['minority', 'bad', { n1: dead, n3: dead }, notHere],
  ['minority', 'bad', { n1: dead, n3: dead, n2: { role: 'leader', leader: 'n2' } }, notHere],
  ['minority', 'bad', { n1: dead, n3: dead, n2: notes }, 'still take writes through n2.'],
  ['minority', 'bad', { n1: dead, n3: dead, n2: { ...notes, filling: 'empty' } }, `${notHere} Start`],
  ['minority', 'bad', { n1: dead, n3: dead, n2: { ...notes, region } }, 'in seoul. Start'],
  ['onlyWitnesses', 'bad', { n1: dead, n3: dead, n2: { kind: 'witness' } }, 'restore a backup'],
  ['lostVotes', 'bad', { n1: empty, n2: empty }, 'promote n3 --force --dry-run'],
  ['filling', 'warn', { n3: { kind: 'learner' } }, 'n3 is catching up.'],
  ['filling', 'warn', { all: { region: wideRegion }, n3: { region: null } }, 'n3 is catching up.'],
  [
    'filling',
    'warn',
    { all: { region: wideRegion }, n3: { region: { ...wideRegion, role: 'learner' } } },
    'n3 is catching up.',
  ],
  ['founding', 'bad', { all: empty, n3: dead }, 'waits for n3'],
  ['cut', 'warn', { n3: dead, n1: { health: { linked: ['n3'] } } }, 'n2 does not reach n3'],
  ['cut', 'warn', { n3: { ...unled, silent_nodes: [{ name: 'n1', silent_ms: 9_000 }] } }, 'through n1, n2.'],
  ['refused', 'warn', { n3: { silent: { refusal: 'Set the clocks.' } } }, 'Set the clocks.'],
  [
    'refusedElsewhere',
    'warn',
    { n1: { health: { refusals: [{ peer: 'n3', reason: 'Set the clocks.' }] } } },
    '(n1, n3) is refused',
  ],
  ['removed', 'bad', { n1: dead, n3: dead, n2: { removed: { by: 'n1', advice: '' } } }, 'n2 takes no writes'],
  ['notAdded', 'bad', { n1: dead, n3: dead, n2: { ...empty, awaits_admission: true } }, 'add n2=http://n2'],
  ['split', 'bad', { n2: { split: { nodes: [{ name: 'n3', url: null }], advice: '' } } }, 'do not replicate'],
  ['diskFull', 'warn', { n2: disk('disk_full') }, 'take writes through n1, n3.'],
  ['diskFull', 'bad', { n2: disk('disk_full'), n3: disk('disk_full') }, 'reads. Make room'],
  ['diskFull', 'bad', { all: disk('disk_full') }, 'No write can be stored on n1, n2, n3.'],
  ['diskSilent', 'warn', { n3: { disk: 'the disk has not answered for 3 s' } }, 'through n1, n2.'],
  ['diskSilent', 'warn', { n3: { disk: 'It is quiet.', disk_code: 'disk_silent' } }, 'through n1, n2.'],
  ['diskFailed', 'warn', { n3: disk('disk_failure') }, 'fails on n3'],
  [
    'bucketDamaged',
    'warn',
    { n3: { health: { bucket: { location: 's3://b', state: 'active', damaged_contents: 1 } } } },
    'on n3 have met',
  ],
  [
    'bucketFailing',
    'warn',
    {
      n3: { health: { bucket: { location: 's3://b', state: 'failing', problem: 'It is down.', damaged_contents: 0 } } },
    },
    'cannot be used on n3',
  ],
  [
    'bucketUnused',
    'warn',
    {
      n3: {
        health: { bucket: { location: 's3://b', state: 'foreign', problem: 'It is taken.', damaged_contents: 0 } },
      },
    },
    'on the disks of n3',
  ],
  ['missingDocuments', 'warn', { n3: { health: { missing_documents: 1 } } }, 'on n3 could not copy'],
  ['backupOverdue', 'warn', { all: lastPoint(true) }, 'in /backups has had no point since T-900000.'],
  ['well', 'good', { all: lastPoint(false), n3: lastPoint(true) }, writes],
  ['openFiles', 'warn', { n3: disk('too_many_open_files') }, 'ulimit'],
  ['diskForgot', 'warn', { n3: { disk: 'the disk lost writes' } }, 'fsync'],
  ['diskLow', 'warn', { n3: { health: { room: { free_bytes: 1, size_bytes: 20 } } } }, writes],
  ['damaged', 'warn', { n3: { health: { damaged_values: 1 } } }, 'backup'],
  ['regionMinority', 'bad', { n2: { region }, n3: dead }, 'no leader in reach in seoul'],
  ['regionElecting', 'bad', { all: { region: { ...region, leader: null } } }, 'seoul has no leader'],
  ['regionSilent', 'warn', { n3: { ...dead, region_name: 'oregon' } }, 'Region oregon (n3)'],
  ['filling', 'warn', { n3: { filling: 'this node is bootstrapping' } }, 'through n1, n2.'],
  ['ownerRemoved', 'warn', { n3: { filling: 'Add a node that takes the place of n4' } }, 'Add a node'],
  ['idle', 'warn', { n3: empty }, 'n3 is not taking part'],
  ['well', 'good', { all: placed(names) }, writes],
  ['oneCopy', 'good', { all: placed(['n1'], { r: 1 }) }, 'One lost disk would destroy carts and 899 more (n=1)'],
  ['localOnly', 'good', { n3: { health: { local: carts } } }, 'carts and 899 more (on one node only)'],
  ['silent', 'warn', { all: placed(names), n3: dead }, writes],
  ['silent', 'bad', { all: placed(['n2', 'n3']), n3: dead }, 'Reads of carts and 899 more fail.'],
  ['unreachable', 'bad', { all: placed(['n4'], { r: 1 }) }, 'Bring back n4'],
  ['unreadable', 'bad', { all: placed(['n1', 'n4']) }, 'Bring back n4'],
  ['unreadable', 'bad', { all: placed(['n1', 'n2']), n2: placed(['n1', 'n2'], { filling: carts }) }, 'Wait'],
  ['fewCopies', 'warn', { all: placed(['n1'], { r: 1, wanted: 3 }) }, 'too few copies of carts and 899 more'],
  ['fewCopies', 'warn', { all: placed(names), n3: placed(names, { filling: carts }) }, 'carts and 899 more'],
  ['fewCopies', 'warn', { all: placed(['n1'], { r: 1, wanted: 3 }) }, `${writes} The cluster is adding them.`],
  ['lost', 'bad', { n3: { health: { lost: carts } } }, 'missing from carts and 899 more.'],
  ['restoring', 'bad', { all: { health: { restoring: carts } } }, 'missing from carts and 899 more, and'],
  ['restoring', 'bad', { all: { health: { restoring: carts } } }, 'If `tercet rebuild` was interrupted, run it again.'],
  ['lost', 'bad', { n3: { health: { lost: carts } } }, '--database NAME --replace` for each database.'],
  ['lost', 'bad', { n3: { health: { lost: { databases: 1, names: ['a-1'] } } } }, '--database a-1 --replace`.'],
  ['lost', 'bad', { n3: { health: { lost: { databases: 1, names: ['a$(b)'] } } } }, '--database NAME'],
  ['localOnly', 'good', { n3: { health: { local: { databases: 1, names: ['a-1'] } } } }, '`PUT /a-1?'],
  [
    'well',
    'good',
    { all: { health: { restoring: { databases: 0, names: [] } } }, n3: { applied: 0, health: { restoring: carts } } },
    writes,
  ],
  ['twoVoters', 'good', { n1: { nodes: members.with(2, { ...members[2]!, kind: 'learner' }) } }, 'both of its voters'],
  ['lagging', 'warn', { n1: { nodes: members.with(2, { ...members[2]!, lag_ms: 6_000 }) } }, 'n3 is behind'],
  ['copying', 'warn', { n1: behind('oregon') }, 'oregon'],
  ['tooFewNodes', 'bad', { all: needing({ ...ledger, followers: 3 }) }, unconfirmed],
  ['replications', 'warn', { n3: { health: { failing_replications: 1 } } }, 'fails on n3'],
  [
    'replications',
    'warn',
    { n2: { health: { failing_replications: 3 } }, n3: { health: { failing_replications: 4 } } },
    '7 replications fail on n2, n3',
  ],
  ['certificateEnding', 'warn', { n3: { health: { certificate: 'ending' } } }, 'soon on n3'],
  ['certificateExpired', 'warn', { n3: { health: { certificate: 'expired' } } }, 'connections fail'],
  ['choicesDiffer', 'warn', { n3: { leader_choice: 'appointed' } }, 'n2 elected, n3 appointed'],
  ['detour', 'warn', { n3: { topology: { name: 'star:soul', detour: 'no soul' } } }, 'no soul'],
  ['leftBehind', 'warn', { n1: { left_behind: ['n4'] } }, 'without n4'],
  [
    'leftBehind',
    'bad',
    { n1: { left_behind: ['n4'], ...behind('n4') }, all: needing({ ...owned, owners: ['n4'] }) },
    'Start n4',
  ],
  [
    'fewVoters',
    'warn',
    { n1: { nodes: members.with(2, { ...members[2]!, kind: 'learner' }) }, n3: { kind: 'learner' } },
    'n3 has no vote',
  ],
  ['versionsDiffer', 'warn', { n3: { version: '2' } }, 'n2 1, n3 2'],
  ['newSecretMissing', 'warn', { all: secrets('a'), n1: secrets('a', 'b') }, 'n2, n3 have not got'],
  ['newSecretsDiffer', 'warn', { all: secrets('a', 'b'), n3: secrets('b', 'a') }, 'n2 b, n3 a'],
  ['oldSecretAccepted', 'warn', { all: secrets('a', 'b'), n1: secrets('b') }, 'still counts on n2, n3'],
  ['notReady', 'warn', { n3: failing('peers') }, 'n3 is not ready for a load balancer: it waits.'],
  ['notReady', 'warn', { n3: failing('leader') }, 'n3 is not ready'],
  [
    'replicasDiffer',
    'warn',
    { all: checked(5, carts) },
    'The replicas of carts and 899 more differ, with odd copies on n3.',
  ],
  ['replicasDiffer', 'warn', { all: checked(5, carts) }, 'Repair before you empty or replace a node, or give it a'],
  ['well', 'good', { all: checked(86_400_000) }, writes],
  ['notFoundEqual', 'good', { all: checked(4 * 86_400_000) }, 'No check of the last three days'],
  ['backupDamaged', 'warn', { all: lastPoint(false, true) }, 'in /backups was found damaged at T-5.'],
  ['quarantine', 'warn', { n3: { health: { quarantined: carts } } }, '_quarantine` on n3.'],
  ['quotaReached', 'warn', { n1: { health: { full: carts } } }, 'refuses writes. Databases with room take writes.'],
  ['writesRefused', 'good', { n1: { health: { refusing: carts } } }, 'Writes to carts and 899 more were refused'],
  ['well', 'good', { all: onDisks(2) }, writes],
  ['oneDisk', 'good', { all: onDisks(2), n3: onDisks(1) }, 'acknowledged writes of carts and 899 more'],
];

const textOf = ({ action, effect, notices, what }: ClusterHealthSummary) =>
  [what, effect, action, ...notices.flatMap((notice) => [notice.what, notice.action])].join(' ');

test.each(table)('says %s in the tone %s (row %#)', (cause, tone, changes, says) => {
  const [inEnglish, inKorean] = [askN2(changes), askN2(changes, koreanClusterHealthTexts)];
  const headline = inEnglish.cause === 'well' ? (inEnglish.notices[0] ?? inEnglish) : inEnglish;
  expect([headline.cause, inEnglish.tone]).toEqual([cause, tone]);
  expect(textOf(inEnglish)).toContain(says);
  for (const part of [inKorean.what, inKorean.effect]) expect(part).toMatch(/니다/);
  const named = (summary: ClusterHealthSummary) => new Set(textOf(summary).match(/`.*?`|\bn\d\b|T-\d+/g));
  expect(named(inKorean)).toEqual(named(inEnglish));
});

test('the table has every cause', () => {
  expect(table.map(([cause]) => cause)).toEqual(expect.arrayContaining(Object.keys(englishClusterHealthTexts.causes)));
});

test.each(table)(
  'the metric has the findings of status and the console, each with one alert: %s (row %#)',
  (...row) => {
    const [summary, labels] = [askN2(row[2]), findingLabelsOf(overviewOf(row[2]))];
    const said = [summary, ...summary.others, ...summary.notices]
      .map(({ cause }) => cause)
      .filter((cause) => cause !== 'well' && cause !== 'unreached');
    expect([...new Set(labels.map(({ cause }) => cause))]).toEqual(said);
    // Prometheus refuses a sample that comes twice.
    expect(new Set(labels.map((each) => JSON.stringify(each))).size).toBe(labels.length);
    for (const cause of said) expect(alertsOfCause(cause)).toHaveLength(1);
  },
);

test('alerts name only causes that exist', () => {
  const named = findingAlertRules.flatMap(({ causes }) => causes);
  expect(named.filter((cause) => !(cause in englishClusterHealthTexts.causes))).toEqual([]);
});

test('a notice stands beside a fault', () => {
  const { cause, notices } = askN2({ all: onDisks(1), n3: dead });
  expect([cause, ...notices.map((notice) => notice.cause)]).toEqual(['silent', 'oneDisk']);
});

test('a second fault is named too, and the consequences of the first are not', () => {
  const lagging = { nodes: members.with(2, { ...members[2]!, lag_ms: 6_000 }) };
  const { cause, others } = askN2({ n1: lagging, n2: { health: { damaged_values: 1 } }, n3: dead });
  expect([cause, ...others.map((other) => other.cause)]).toEqual(['silent', 'damaged']);
  expect(askN2({ n1: dead, all: failing('leader') }).others).toEqual([]);
  expect(askN2({ n3: { filling: 'empty', ...failing('data') } }).others).toEqual([]);
  expect(askN2({ all: secrets('a', 'b'), n3: dead }).others).toEqual([]);
  expect(askN2({ n1: { disk: 'read-only: disk_full' } })).toMatchObject({ tone: 'bad', others: [] });
  expect(askN2({ n3: { ...disk('disk_full'), ...behind('n1') } }).others).toEqual([]);
});
