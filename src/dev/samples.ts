/**
 * The sample data of `tercet dev`, one database for each strategy:
 *
 *   calendar   multi-leader     about 10,000 public holidays of the world in the years around now
 *   ledger     single-leader    some dozens of payments
 *   carts      leaderless       a few shopping carts, with a replica on every node
 *   wiki       multi-leader     the first pages of a wiki
 *
 * A local document beside the data says what has been loaded, so a later start neither loads it again nor brings back
 * documents that somebody deleted. Loading can be interrupted: the next start writes the same documents again, and those that
 * are there already are reported as conflicts, which do no harm.
 */

import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { gunzipSync } from 'node:zlib';

/** Longer than an election takes. A cluster that lacks a majority never has a leader. */
const leaderWaitMs = 15_000;
const retryMs = 100;

export interface CalendarEvent {
  readonly _id: string;
  /** `YYYY-MM-DD`. */
  readonly date: string;
  readonly country: string;
  readonly [member: string]: unknown;
}

const batchSize = 500;
const loadedYearsId = '_local/tercet-dev-sample';

/** The events of three years around `year`, or of the three nearest that the file has. */
export function readCalendar(file: string, year: number): CalendarEvent[] {
  if (!existsSync(file)) throw new Error(`The sample data ${file} is missing: run "npm run build".`);
  const events = gunzipSync(readFileSync(file))
    .toString()
    .split('\n')
    .map((line) => JSON.parse(line) as CalendarEvent);
  const years = nearestYears(yearsOf(events), year);
  return events.filter((event) => years.includes(yearOf(event)));
}

export function nearestYears(available: readonly number[], year: number): number[] {
  const byDistance = [...available].sort(
    (left, right) => Math.abs(left - year) - Math.abs(right - year) || left - right,
  );
  return byDistance.slice(0, 3).sort((left, right) => left - right);
}

/** The years of the events, ascending. */
export function yearsOf(events: readonly CalendarEvent[]): number[] {
  return [...new Set(events.map(yearOf))].sort((left, right) => left - right);
}

function yearOf(event: CalendarEvent): number {
  return Number(event.date.slice(0, 4));
}

/** Writes the events that were not loaded yet, and calls `onProgress` after every batch with the number written. */
export async function loadCalendar(
  databaseUrl: string,
  events: readonly CalendarEvent[],
  onProgress: (done: number) => void,
): Promise<void> {
  const loaded = await request('GET', `${databaseUrl}/${loadedYearsId}`);
  const known = loaded.status === 200 ? (loaded.body as { _rev: string; years: number[] }) : undefined;
  const fresh = events.filter((event) => known?.years.includes(yearOf(event)) !== true);
  if (fresh.length === 0) return;
  for (let start = 0; start < fresh.length; start += batchSize) {
    const docs = fresh.slice(start, start + batchSize);
    const { status, body } = await request('POST', `${databaseUrl}/_bulk_docs`, { docs });
    if (status >= 300) throw cannot(`write sample data to ${databaseUrl}`, body);
    onProgress(start + docs.length);
  }
  const years = yearsOf(events);
  await request('PUT', `${databaseUrl}/${loadedYearsId}`, { ...(known && { _rev: known._rev }), years });
}

/** Makes a database on the whole cluster unless it exists. Only a leader can do that, so it waits for one. */
export async function ensureDatabase(url: string, settings: string): Promise<void> {
  const deadline = performance.now() + leaderWaitMs;
  for (;;) {
    if ((await request('GET', url)).status === 200) return;
    const { status, body } = await request('PUT', `${url}?${settings}`);
    if (status < 300 || status === 412) return;
    if (status !== 503 || performance.now() > deadline) {
      throw cannot(`create ${url}`, body);
    }
    await sleep(retryMs);
  }
}

/** The memos need merged texts. A directory of an earlier release has their database with the rule `merge`. */
export async function mergeTextsIn(url: string): Promise<void> {
  const { replication } = (await request('GET', url)).body as { replication?: { resolver?: string } };
  if (replication?.resolver !== 'merge') return;
  const { status, body } = await request('PUT', `${url}/_replication`, { resolver: 'text' });
  if (status >= 300) throw cannot(`change the rule of ${url}`, body);
}

const appRules = { calendar: 'merge', memo: 'text', wiki: 'text' };

/**
 * Lets people of the example apps have accounts, and share. A person who has signed in is no admin, so the sample databases are opened
 * to everybody. Templates and rights that somebody has changed stay. The cluster must have a leader.
 */
export async function prepareSharing(nodeUrl: string): Promise<void> {
  for (const name of ['_users', '_templates']) await ensureDatabase(`${nodeUrl}/${name}`, '');
  for (const [app, resolver] of Object.entries(appRules)) {
    const url = `${nodeUrl}/_templates/_design/${app}`;
    const { status, body } = await request('PUT', url, {
      replication: { strategy: 'multi-leader', resolver },
    });
    if (status >= 300 && status !== 409) throw cannot(`write ${url}`, body);
  }
  const adminsOnly = { names: [], roles: ['_admin'] };
  for (const name of ['calendar', 'notes', 'wiki']) {
    const url = `${nodeUrl}/${name}/_security`;
    const security = (await request('GET', url)).body as { members?: object };
    if (!isDeepStrictEqual({ names: [], ...security.members }, adminsOnly)) continue;
    const { status, body } = await request('PUT', url, { ...security, members: {} });
    if (status >= 300) throw cannot(`write ${url}`, body);
  }
}

/** The number of documents that are not deleted; undefined when the node does not answer. */
export async function documentCount(databaseUrl: string): Promise<number | undefined> {
  try {
    return ((await request('GET', databaseUrl)).body as { doc_count: number }).doc_count;
  } catch {
    // Users are invited to kill nodes, so a missing one is no error.
    return undefined;
  }
}

interface LedgerEntry {
  readonly _id: string;
  readonly from: string;
  readonly to: string;
  readonly amount_cents: number;
  readonly note: string;
}

const accounts = ['anna', 'bakery', 'bruno', 'chen', 'rent', 'salary'] as const;
const notes = ['bread', 'the flat', 'a loan', 'work in March', 'the concert'] as const;
const entryCount = 36;
const loadedLedgerId = '_local/tercet-dev-ledger';

export function ledgerEntries(): readonly LedgerEntry[] {
  return Array.from({ length: entryCount }, (_, index) => ({
    _id: `entry-${String(index + 1).padStart(4, '0')}`,
    from: accounts[index % accounts.length]!,
    // The receiver is one to five accounts further, so that nobody pays themselves.
    to: accounts[(index + 1 + (index % (accounts.length - 1))) % accounts.length]!,
    amount_cents: 250 + ((index * 7_919) % 90_000),
    note: notes[index % notes.length]!,
  }));
}

/**
 * Makes the ledger unless it exists, and writes its entries once. Any node can be asked.
 * @returns the name of the leader; undefined when there was none within `leaderWaitMs`
 */
export async function prepareLedger(nodeUrl: string): Promise<string | undefined> {
  const leader = await leaderOf(nodeUrl);
  if (leader === undefined) return undefined;
  const url = `${nodeUrl}/ledger`;
  const made = await request('PUT', `${url}?strategy=single-leader`);
  if (made.status >= 300 && made.status !== 412) throw cannot(`create ${url}`, made.body);
  if ((await request('GET', `${url}/${loadedLedgerId}`)).status === 200) return leader;
  const written = await request('POST', `${url}/_bulk_docs`, { docs: ledgerEntries() });
  if (written.status >= 300) throw cannot(`write sample data to ${url}`, written.body);
  await request('PUT', `${url}/${loadedLedgerId}`, { entries: entryCount });
  return leader;
}

async function leaderOf(nodeUrl: string): Promise<string | undefined> {
  const deadline = performance.now() + leaderWaitMs;
  while (performance.now() < deadline) {
    const { body } = await request('GET', `${nodeUrl}/_cluster`);
    const { leader } = body as { leader: string | null };
    if (leader !== null) return leader;
    await sleep(retryMs);
  }
  return undefined;
}

interface Cart {
  readonly _id: string;
  readonly items: readonly string[];
}

const goods = ['bread', 'milk', 'apples', 'coffee', 'soap', 'rice'] as const;
const owners = ['anna', 'bruno', 'chen', 'dana', 'emil'] as const;
const loadedCartsId = '_local/tercet-dev-carts';

export function sampleCarts(): readonly Cart[] {
  return owners.map((owner, index) => ({
    _id: `cart-${owner}`,
    items: goods.slice(index, index + 1 + (index % 3)),
  }));
}

/** Makes the carts with a replica on each of `nodes` nodes, unless they exist. The cluster must have a leader. */
export async function prepareCarts(nodeUrl: string, nodes: number): Promise<void> {
  const url = `${nodeUrl}/carts`;
  const made = await request('PUT', `${url}?strategy=leaderless&n=${nodes}`);
  if (made.status >= 300 && made.status !== 412) throw cannot(`create ${url}`, made.body);
  if ((await request('GET', `${url}/${loadedCartsId}`)).status === 200) return;
  const written = await request('POST', `${url}/_bulk_docs`, { docs: sampleCarts() });
  if (written.status >= 300) throw cannot(`write sample data to ${url}`, written.body);
  await request('PUT', `${url}/${loadedCartsId}`, { carts: owners.length });
}

const loadedWikiId = '_local/tercet-dev-wiki';

function wikiPages(): readonly { readonly _id: string; readonly text: string }[] {
  const pages = {
    Home: `Welcome. Everybody can change this page: choose **Edit** and type. Others see each letter at once, at any node.

- [[Three ways to replicate]]
- [[How pages work]]
- [[대문]] (한국어)
`,
    'Three ways to replicate': `Each database chooses its own way:

| | Takes writes | Good for |
|---|---|---|
| single-leader | one elected leader | orders, accounts |
| multi-leader | every node | calendars, notes, this wiki |
| leaderless | any replica, confirmed by a quorum | carts, sensors |

Back to [[Home]].
`,
    'How pages work': `- Write Markdown: *slanted*, **bold**, \`code\`.
- Link to a page with two brackets: [[Home]]. A red link leads to a page that nobody has written yet: [[Ideas]].
- **History** shows who wrote what, and brings any version back.
`,
    대문: `누구나 이 문서를 고칠 수 있습니다. **편집**을 누르고 써 보세요. 다른 노드에 있는 사람에게도 바로 보입니다.

영어 문서: [[Home]]
`,
  };
  return Object.entries(pages).map(([name, text]) => ({ _id: `page~${name}`, text }));
}

/** Writes the first pages of the wiki once. Its database must exist. */
export async function loadWiki(databaseUrl: string): Promise<void> {
  if ((await request('GET', `${databaseUrl}/${loadedWikiId}`)).status === 200) return;
  const written = await request('POST', `${databaseUrl}/_bulk_docs`, { docs: wikiPages() });
  if (written.status >= 300) throw cannot(`write sample pages to ${databaseUrl}`, written.body);
  await request('PUT', `${databaseUrl}/${loadedWikiId}`, { pages: wikiPages().length });
}

function cannot(what: string, body: unknown): Error {
  return new Error(`Cannot ${what}: ${JSON.stringify(body)}`);
}

async function request(
  method: string,
  url: string,
  body?: object,
): Promise<{ status: number; body: unknown }> {
  const answer = await fetch(url, {
    method,
    ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  });
  return { status: answer.status, body: await answer.json() };
}
