/**
 * Which command runs which tests. Each file belongs to one of two tiers by its path:
 *
 *   daily   `npm test`            needs nothing but Node and git
 *   rest    `npm run test:rest`   processes, browsers, faulty disks, the package, and a few slow files
 *
 * Some files of both tiers have long variants, which `npm run test:long` runs.
 */

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export type Tier = 'daily' | 'rest';

/** The longest of these beginnings that a path has decides. A path with none of them is daily. */
export const tierByPlace: Readonly<Record<string, Tier>> = {
  'test/apps/': 'rest',
  'test/bundlers.': 'rest',
  'test/ci.': 'rest',
  'test/client/browser.': 'rest',
  'test/client/failover.': 'rest',
  'test/client/tabs.': 'rest',
  'test/conformance/store-faults.': 'rest',
  'test/console/': 'rest',
  'test/deploying.': 'rest',
  'test/device/browser': 'rest',
  'test/device/stored-data.': 'rest',
  'test/docker.': 'rest',
  'test/end-to-end/': 'rest',
  'test/native/': 'rest',
  'test/package.': 'rest',
  'test/react/': 'rest',
  'test/site.': 'rest',
  'test/watchdog.': 'rest',
  // Nodes in one process that wait for real time-outs, or have many users and large requests.
  'test/client/suite.': 'rest',
  'test/conformance/bucket.': 'rest',
  'test/conformance/divergence.': 'rest',
  'test/conformance/field-rule-setting.': 'rest',
  'test/conformance/http-large-requests.': 'rest',
  'test/conformance/lasting-replications.': 'rest',
  'test/conformance/lost-members.': 'rest',
  'test/conformance/many-databases.': 'rest',
  'test/conformance/open-rights.': 'rest',
  'test/conformance/overwrite': 'rest',
  'test/conformance/partial-nodes.': 'rest',
  'test/conformance/per-user.': 'rest',
  'test/conformance/replication-proxies.': 'rest',
  'test/conformance/restore-at.': 'rest',
  'test/conformance/restore.': 'rest',
  'test/conformance/returning-follower.': 'rest',
  'test/conformance/sharing': 'rest',
  'test/conformance/provider-people.': 'rest',
  'test/conformance/switching': 'rest',
  'test/conformance/single-leader-page.': 'rest',
  'test/conformance/whole-backups.': 'rest',
  'test/conformance/restored-rights.': 'rest',
  'test/conformance/peer-links.': 'rest',
  'test/device/field-rules.': 'rest',
  'test/device/last-write-wins.': 'rest',
  'test/device/lost-versions.': 'rest',
  'test/device/merge.': 'rest',
  'test/device/roaming.': 'rest',
  'test/device/sharing.': 'rest',
  'test/device/tokens.': 'rest',
  'test/device/sync-failures.': 'rest',
  'test/device/sync.': 'rest',
  // Long seeded runs. Shorter ones of the same parts are daily.
  'test/scenarios/indexes.': 'rest',
  'test/scenarios/simulation-regressions.': 'rest',
  'test/whole-nodes/worker.': 'rest',
  // Real clients.
  'test/end-to-end/nano.': 'daily',
  'test/end-to-end/pouchdb.': 'daily',
  'test/end-to-end/rxdb.': 'daily',
  // One `kill -9` for each strategy.
  'test/end-to-end/kill.': 'daily',
  'test/end-to-end/leaderless-failures.': 'daily',
  'test/end-to-end/single-leader-kill.': 'daily',
};

/** The variables that make tests longer: the value for a long run, and the beginnings of the paths of those tests. */
export const longVariants: Readonly<Record<string, readonly [value: string, ...places: string[]]>> = {
  APPS_LOOKS: ['all', 'test/apps/', 'test/device/browser-people.'],
  CLIENT_ROUNDS: ['10', 'test/client/failover.'],
  TERCET_BUCKET: [
    'yes',
    'test/conformance/http-inline-contents.',
    'test/conformance/http-many-attachments.',
    'test/conformance/http-streaming.',
    'test/end-to-end/leaderless-contents.',
  ],
  TERCET_BUNDLERS: ['yes', 'test/bundlers.'],
  TERCET_CASES: [
    'all',
    'src/backup/points/',
    'src/backup/capture/merge-pieces.',
    'src/database/conflicts/background-resolver.',
    'src/database/writing/write-batch-cost.',
    'src/store/leveldb-snapshots.',
    'test/apps/accounts.',
    'test/apps/publishing.',
    'test/apps/typed-words.',
    'test/client/suite.',
    'test/conformance/device-storage.',
    'test/conformance/many-databases.',
    'test/conformance/news-batches.',
    'test/conformance/overwrite-law.',
    'test/conformance/provider-people.',
    'test/conformance/replication-proxies.',
    'test/conformance/restore.',
    'test/conformance/sharing-removal.',
    'test/conformance/sharing-routes.',
    'test/conformance/sharing.',
    'test/conformance/switching-late.',
    'test/device/field-rules.',
    'test/device/queries.',
    'test/device/roaming.',
    'test/device/sharing.',
    'test/device/sync.',
    'test/device/tokens.',
    'test/device/validated-merges.',
    'test/end-to-end/couchdb.',
    'test/end-to-end/earlier-devices.',
    'test/end-to-end/live-replay.',
    'test/end-to-end/nginx.',
    'test/end-to-end/rolling-upgrade.',
    'test/end-to-end/runtimes.',
    'test/end-to-end/sqlite.',
    'test/end-to-end/switching-clients.',
    'test/end-to-end/tls.',
    'test/end-to-end/topologies.',
    'test/end-to-end/views.',
    'test/react/hooks.',
    'test/native/',
    'test/scenarios/bootstrap-simulation.',
    'test/scenarios/device-simulation.',
    'test/scenarios/indexes.',
    'test/scenarios/laws-simulation.',
    'test/scenarios/leaderless-simulation.',
    'test/scenarios/removal-simulation.',
    'test/scenarios/simulation.',
    'test/scenarios/stream-simulation.',
    'test/scenarios/switching-simulation.',
    'test/tanstack/',
    'test/whole-nodes/bucket.',
    'test/whole-nodes/capture.',
    'test/whole-nodes/worker.',
    'test/whole-nodes/year.',
  ],
  TERCET_CUT_MS: ['30000', 'test/end-to-end/regions.'],
  TERCET_IMAGE: ['yes', 'test/docker.'],
  TERCET_FAULTS: ['all', 'test/end-to-end/switching-faults.', 'test/end-to-end/health-summary.'],
  TERCET_LAB_SEEDS: ['60', 'simulation/laboratory/', 'console/laboratory/experiment/'],
  TERCET_LARGE: [
    'yes',
    'test/conformance/field-rules.',
    'test/conformance/many-databases.',
    'test/conformance/returning-follower.',
    'test/client/live-batches.',
    'test/client/tabs.',
    'test/end-to-end/bucket-writes.',
    'test/end-to-end/connection-faults.',
    'test/end-to-end/limits.',
    'test/console/laboratory.',
    'test/device/browser.',
  ],
  TERCET_MERGE_SEEDS: [
    '1000',
    'src/document/merge/merge-law.',
    'src/document/merge/field-rule-laws.',
    'src/document/merge/field-rules.',
    'test/apps/series-law.',
  ],
  TERCET_PROVIDER_LIBRARIES: ['yes', 'test/end-to-end/provider-libraries.'],
  TERCET_ROUNDS: [
    '10',
    'test/end-to-end/leaderless-failures.',
    'test/end-to-end/rolling-restart.',
    'test/end-to-end/shared-rights.',
    'test/end-to-end/single-leader-failover.',
    'test/end-to-end/single-leader-kill.',
    'test/end-to-end/single-leader.',
  ],
  TERCET_SCREENS: ['all', 'test/console/', 'test/end-to-end/growing-cells.'],
  TERCET_SEED: [
    'new',
    'src/',
    'examples/',
    'test/conformance/replication-proxies.',
    'test/device/own-edits.',
    'test/react/hooks.',
    'test/scenarios/',
  ],
  TERCET_SITE: ['yes', 'test/site.'],
  TERCET_TEXT_RUNS: [
    '200',
    'test/conformance/erased-texts.',
    'test/conformance/formatted-texts.',
    'test/conformance/http-texts.',
    'test/conformance/text-law.',
  ],
  TRIAL_DOCUMENTS: ['30000', 'test/end-to-end/replacing-nodes.'],
};

/** The reason that a test gives when only a long run has time for it. */
export const onlyInLongRuns = 'takes long: npm run test:long';

export function tierOf(path: string): Tier {
  const places = Object.keys(tierByPlace).filter((place) => path.startsWith(place));
  const [longest] = places.sort((one, other) => other.length - one.length);
  return longest === undefined ? 'daily' : tierByPlace[longest]!;
}

/** These files of `rest` measure the processor time of a node. Work on the other cores can make that five times as long. */
export function runsAlone(path: string): boolean {
  return /^test\/end-to-end\/(heavy-|long-texts\.)/.test(path);
}

export function hasLongVariant(path: string): boolean {
  return Object.values(longVariants).some(([, ...places]) => places.some((place) => path.startsWith(place)));
}

const root = fileURLToPath(new URL('..', import.meta.url));

/** The TypeScript files of the project, as paths from its root with forward slashes. */
export function sourceFiles(folder = ''): readonly string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (/^(\.|node_modules$|dist$)/.test(entry.name)) return [];
    if (entry.isDirectory()) return sourceFiles(`${folder}${entry.name}/`);
    return entry.name.endsWith('.ts') ? [`${folder}${entry.name}`] : [];
  });
}

export function testFiles(): readonly string[] {
  return sourceFiles().filter((path) => path.endsWith('.test.ts'));
}
