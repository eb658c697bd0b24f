/**
 * The sample documents that `tercet dev` loads into its local cluster (sample-databases.ts), for every replication
 * strategy:
 *
 *   calendar   multi-leader     about 10,000 public holidays of the world in the years around now
 *   ledger     single-leader    some dozens of payments
 *   carts      leaderless       a few shopping carts, with a replica on every node
 *   wiki       multi-leader     the first pages of a wiki
 */

import { existsSync, readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';

export interface SampleCalendarEvent {
  readonly _id: string;
  /** `YYYY-MM-DD`. */
  readonly date: string;
  readonly country: string;
  readonly [field: string]: unknown;
}

/** The events of three years around `year`, or of the three nearest that the file has. */
export function readSampleCalendar(file: string, year: number): SampleCalendarEvent[] {
  if (!existsSync(file)) throw new Error(`The sample data ${file} is missing: run "npm run build".`);
  const events = gunzipSync(readFileSync(file))
    .toString()
    .split('\n')
    .map((line) => JSON.parse(line) as SampleCalendarEvent);
  const years = pickNearestYears(yearsOfCalendarEvents(events), year);
  return events.filter((event) => years.includes(yearOfCalendarEvent(event)));
}

export function pickNearestYears(available: readonly number[], year: number): number[] {
  const byDistance = [...available].sort(
    (left, right) => Math.abs(left - year) - Math.abs(right - year) || left - right,
  );
  return byDistance.slice(0, 3).sort((left, right) => left - right);
}

export function yearsOfCalendarEvents(events: readonly SampleCalendarEvent[]): number[] {
  return [...new Set(events.map(yearOfCalendarEvent))].sort((left, right) => left - right);
}

export function yearOfCalendarEvent(event: SampleCalendarEvent): number {
  return Number(event.date.slice(0, 4));
}

const accounts = ['anna', 'bakery', 'bruno', 'chen', 'rent', 'salary'] as const;
const notes = ['bread', 'the flat', 'a loan', 'work in March', 'the concert'] as const;
const entryCount = 36;

export function sampleLedgerEntries() {
  return Array.from({ length: entryCount }, (_, index) => ({
    _id: `entry-${String(index + 1).padStart(4, '0')}`,
    from: accounts[index % accounts.length]!,
    // The receiver is one to five accounts further, so that nobody pays themselves.
    to: accounts[(index + 1 + (index % (accounts.length - 1))) % accounts.length]!,
    amount_cents: 250 + ((index * 7_919) % 90_000),
    note: notes[index % notes.length]!,
  }));
}

const goods = ['bread', 'milk', 'apples', 'coffee', 'soap', 'rice'] as const;
const owners = ['anna', 'bruno', 'chen', 'dana', 'emil'] as const;

export function sampleShoppingCarts() {
  return owners.map((owner, index) => ({ _id: `cart-${owner}`, items: goods.slice(index, index + 1 + (index % 3)) }));
}

export function sampleWikiPages(): readonly { readonly _id: string; readonly text: string }[] {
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
