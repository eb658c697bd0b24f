/**
 * Creates the sample databases of `tercet dev` through the HTTP API of its first node, and writes sample-data.ts into them.
 *
 * A local document beside the data says what has been loaded, so a later start neither loads it again nor brings back
 * documents that somebody deleted. Loading can be interrupted: the next start writes the same documents again, and those that
 * are there already are reported as conflicts, which do no harm.
 */

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { packageDirectory } from '../../core/runtime/version.ts';
import {
  adminRequestTimeoutMs,
  createDatabaseIfMissing,
  fetchDatabaseSecurity,
  ignoreNotFound,
  requestJsonWithRetry,
} from '../admin/database-requests.ts';
import { createRunningNodeClient, type RunningNodeClient } from '../admin/running-node-client.ts';
import { defaultConfigFile, loadAppSpec } from '../push/config-file.ts';
import { pushApp } from '../push/push-app.ts';
import { formatCount } from '../reporting/counts.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';
import type { DevClusterGuide } from './guide.ts';
import type { DevNodeProcess } from './node-process.ts';
import {
  type SampleCalendarEvent,
  sampleLedgerEntries,
  sampleShoppingCarts,
  sampleWikiPages,
  yearOfCalendarEvent,
  yearsOfCalendarEvents,
} from './sample-data.ts';

/** Longer than an election takes. A cluster that lacks a majority never has a leader. */
const leaderWaitMs = 15_000;
const pollMs = 100;
const batchSize = 500;

/** Resolves when all nodes have the calendar. @throws NodeAdminRequestError */
export async function loadSampleDatabases(
  nodes: readonly DevNodeProcess[],
  events: readonly SampleCalendarEvent[],
  progress: CliProgressReporter,
): Promise<Pick<DevClusterGuide, 'leader' | 'databases'>> {
  const { name, url } = nodes[0]!;
  const node = createRunningNodeClient(url);
  for (const [database, resolver] of Object.entries({ calendar: 'merge', notes: 'text', wiki: 'text' }))
    await createDatabaseIfMissing(node, `/${database}`, `?strategy=multi-leader&resolver=${resolver}`);
  await loadOnce(node, 'wiki', sampleWikiPages());
  const total = formatCount(events.length);
  const years = yearsOfCalendarEvents(events);
  const period = `${years[0]} to ${years.at(-1)}`;
  await loadCalendar(node, events, (done) =>
    progress.show(`Loading ${period} on ${name}: ${formatCount(done)} of ${total} public holidays`),
  );
  await waitForEqualCounts(nodes, progress);
  progress.show('Waiting for a leader…');
  const leader = await waitForLeader(node);
  if (leader !== undefined) {
    await createDatabaseIfMissing(node, '/ledger', '?strategy=single-leader');
    await loadOnce(node, 'ledger', sampleLedgerEntries());
    await createDatabaseIfMissing(node, '/carts', `?strategy=leaderless&n=${nodes.length}`);
    await loadOnce(node, 'carts', sampleShoppingCarts());
    await mergeTextsIn(node, '/notes');
    await setUpExampleAppSharing(url);
  }
  const countries = new Set(events.map(({ country }) => country)).size;
  const calendar = `calendar (${total} public holidays of ${countries} countries, ${period})`;
  const others = ['notes (empty)', 'wiki', ledgerText(leader), ...cartsText(leader, nodes.length)];
  return { leader, databases: [calendar, ...others] };
}

function ledgerText(leader: string | undefined): string {
  return leader === undefined
    ? 'ledger (nobody leads: a majority of the nodes that it was made with is not here)'
    : `ledger (${sampleLedgerEntries().length} sample payments, single-leader: ${leader} leads, the others forward writes to it)`;
}

/** Making the carts needs a leader; using them does not. */
function cartsText(leader: string | undefined, nodes: number): readonly string[] {
  if (leader === undefined) return [];
  const quorum = `${Math.floor(nodes / 2) + 1} of ${nodes} replicas answer for all`;
  return [`carts (${sampleShoppingCarts().length} sample carts, leaderless: ${quorum})`];
}

async function loadOnce(node: RunningNodeClient, database: string, docs: readonly object[]): Promise<void> {
  const marker = `/${database}/_local/tercet-dev-${database}`;
  if ((await ignoreNotFound(requestJsonWithRetry(node, 'GET', marker))) !== undefined) return;
  await requestJsonWithRetry(node, 'POST', `/${database}/_bulk_docs`, { docs });
  await requestJsonWithRetry(node, 'PUT', marker, { documents: docs.length });
}

/** Writes the events that were not loaded yet, and calls `onProgress` after every batch with the number written. */
async function loadCalendar(
  node: RunningNodeClient,
  events: readonly SampleCalendarEvent[],
  onProgress: (done: number) => void,
): Promise<void> {
  const marker = '/calendar/_local/tercet-dev-sample';
  const known = await ignoreNotFound(requestJsonWithRetry<{ _rev: string; years: number[] }>(node, 'GET', marker));
  const fresh = events.filter((event) => known?.years.includes(yearOfCalendarEvent(event)) !== true);
  if (fresh.length === 0) return;
  for (let start = 0; start < fresh.length; start += batchSize) {
    const docs = fresh.slice(start, start + batchSize);
    await requestJsonWithRetry(node, 'POST', '/calendar/_bulk_docs', { docs });
    onProgress(start + docs.length);
  }
  await requestJsonWithRetry(node, 'PUT', marker, { _rev: known?._rev, years: yearsOfCalendarEvents(events) });
}

/** Waits until all running nodes have the same number of documents. Nodes that were killed do not count. */
async function waitForEqualCounts(nodes: readonly DevNodeProcess[], progress: CliProgressReporter): Promise<void> {
  for (; ; await sleep(pollMs)) {
    const alive = nodes.filter((node) => node.isAlive());
    const counts = await Promise.all(alive.map(({ url }) => documentCount(createRunningNodeClient(url))));
    if (new Set(counts).size <= 1) return;
    const countTexts = alive.map(({ name }, index) => `${name} ${counts[index]?.toLocaleString('en') ?? 'away'}`);
    progress.show(`Replicating: ${countTexts.join(', ')}`);
  }
}

/** The number of events that are not deleted; undefined when the node does not answer. */
async function documentCount(node: RunningNodeClient): Promise<number | undefined> {
  try {
    return (await node.json<{ doc_count: number }>('GET', '/calendar', { timeoutMs: adminRequestTimeoutMs })).doc_count;
  } catch {
    // Users are invited to kill nodes, so a missing one is no error.
    return undefined;
  }
}

/** Undefined when nobody leads within `leaderWaitMs`. */
async function waitForLeader(node: RunningNodeClient): Promise<string | undefined> {
  for (const end = performance.now() + leaderWaitMs; performance.now() < end; await sleep(pollMs)) {
    const { leader } = await requestJsonWithRetry<{ leader: string | null }>(node, 'GET', '/_cluster');
    if (leader !== null) return leader;
  }
  return undefined;
}

/** The memos need merged texts. A directory of an earlier release has their database with the rule `merge`. */
async function mergeTextsIn(node: RunningNodeClient, path: string): Promise<void> {
  const { replication } = await requestJsonWithRetry<{ replication?: { resolver?: string } }>(node, 'GET', path);
  if (replication?.resolver === 'merge')
    await requestJsonWithRetry(node, 'PUT', `${path}/_replication`, { resolver: 'text' });
}

/**
 * Lets people of the example apps have accounts, and share. A person who has signed in is no admin, so the sample databases are opened
 * to everybody. Rights that somebody has changed stay. The cluster must have a leader.
 */
export async function setUpExampleAppSharing(nodeUrl: string): Promise<void> {
  const node = createRunningNodeClient(nodeUrl);
  await createDatabaseIfMissing(node, '/_users');
  await pushExampleTemplates(node);
  for (const name of ['calendar', 'notes', 'wiki']) {
    const security = await fetchDatabaseSecurity(node, name);
    if (isDeepStrictEqual({ names: [], ...security?.members }, { names: [], roles: ['_admin'] }))
      await requestJsonWithRetry(node, 'PUT', `/${name}/_security`, { ...security, members: {} });
  }
}

/** Here the apps' databases are multi-leader, so that people can try conflicts between nodes. */
export async function pushExampleTemplates(node: RunningNodeClient): Promise<void> {
  const app = await loadAppSpec(join(packageDirectory, 'examples', defaultConfigFile));
  const templates = app.templates.map(({ document, name, replication: { fields, resolver } }) => {
    const replication = { strategy: 'multi-leader', resolver, ...(fields !== undefined && { fields }) };
    return { name, replication, document: { ...document, replication } };
  });
  await pushApp({ ...app, templates }, { node, isForced: true });
}
