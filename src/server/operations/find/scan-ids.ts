/**
 * Reads a range of ids for a Mango query (scan-candidates.ts), in the order in which selectors and devices compare ids: by UTF-16
 * code units. The store has them by UTF-8 bytes, and the two orders differ in one place:
 *
 *     UTF-16   ordinary characters   🍵 (from U+10000)        ！ (U+E000 to U+FFFF)
 *     UTF-8    ordinary characters   ！ (U+E000 to U+FFFF)    🍵 (from U+10000)
 *
 * A *group* is the ids that share a prefix and continue with one of those high characters, such as `a！`, `a🍵` and `a🍵b`. Its
 * ids are neighbours in both orders, so only the inside of a group has to be sorted. A small group is sorted in memory. A large
 * one is read as two ranges, which may have groups of their own. Ids without high characters are read as one range.
 */

export interface IdScan {
  /** Both ends are included. They may have lone surrogates, which no id has. */
  readonly low: string;
  readonly high: string | undefined;
  readonly descending: boolean;
}

/** In the order of the store. Without `to` it has no end. */
export interface StoredIdRange {
  readonly from: string;
  /** Excluded. */
  readonly to: string | undefined;
}

/** Its ids are neighbours in both orders, and the first `depth` code units order them alike in both. */
interface Part extends StoredIdRange {
  readonly depth: number;
}

interface Row {
  readonly id: string;
}

const firstHigh = '\ue000';
const firstAstral = '\u{10000}';
/** Matches the first code unit of a character. */
const highCharacter = /[\ud800-\udbff\ue000-\uffff]/;
const loneSurrogateToEnd = /\p{Surrogate}.*/su;

/**
 * Holds at most two chunks of the store. Its own chunks may be empty.
 * @param read gives the rows of a range in the direction of the scan, and may include `to`
 */
export async function* scanIdsByCodeUnits<Found extends Row>(
  read: (range: StoredIdRange) => AsyncIterable<readonly Found[]>,
  { descending, high, low }: IdScan,
): AsyncGenerator<readonly Found[]> {
  if (high !== undefined && high < low) return;
  const inOrder = (rows: readonly Found[]) =>
    rows
      .filter(({ id }) => id >= low && (high === undefined || id <= high))
      .sort((a, b) => (a.id < b.id === descending ? 1 : -1));
  const ends = wellFormedEnds({ low, high });
  const shared = commonPrefix(ends.low, ends.high ?? '');
  // The last part is the next one to read.
  const waiting: Part[] = [{ from: shared, to: endOfPrefix(shared), depth: shared.length }];

  async function* readPart(part: Part, range: StoredIdRange) {
    /** The rows of a group that the next chunk may continue. */
    let held: readonly Found[] = [];
    for await (const chunk of read(range)) {
      const rows = held.concat(chunk.filter(({ id }) => id !== range.to));
      const group = groupOf(rows.at(-1)?.id ?? '', part.depth);
      const complete =
        group === undefined ? rows.length : rows.findIndex(({ id }) => groupOf(id, part.depth) === group);
      if (group !== undefined && complete === 0 && held.length > 0) {
        waiting.push(...remainingParts(part, group, descending).reverse());
        return;
      }
      held = rows.slice(complete);
      yield inOrder(rows.slice(0, complete));
    }
    yield inOrder(held);
  }

  for (let part = waiting.pop(); part !== undefined; part = waiting.pop()) {
    const range = rangeBetween(part, ends);
    if (range !== undefined) yield* readPart(part, range);
  }
}

/**
 * Reads in the order of the store, in which releases before 0.6.0 make and continue bookmarks. It gives whole groups, and so may
 * give ids beyond the ends. @param scans in the order of reading
 */
export async function* scanIdsByBytes<Found extends Row>(
  read: (range: StoredIdRange) => AsyncIterable<readonly Found[]>,
  scans: readonly IdScan[],
  after: string | undefined,
): AsyncGenerator<readonly Found[]> {
  let last = after;
  for (const scan of scans) {
    let { from, to } = rangeBetween({ from: '', to: undefined, depth: 0 }, wellFormedEnds(scan))!;
    if (last !== undefined && scan.descending && (to === undefined || isStoredBefore(last, to))) to = last;
    if (last !== undefined && !scan.descending && !isStoredBefore(last, from)) from = `${last}\0`;
    if (to !== undefined && !isStoredBefore(from, to)) continue;
    for await (const chunk of read({ from, to })) {
      const rows = chunk.filter(({ id }) => id !== to);
      last = rows.at(-1)?.id ?? last;
      yield rows;
    }
  }
}

export function compareStoredIds(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

/** UTF-8 has no lone surrogates, so such an end moves outwards. */
function wellFormedEnds({ high, low }: Pick<IdScan, 'low' | 'high'>) {
  return { low: low.replace(loneSurrogateToEnd, ''), high: high?.replace(loneSurrogateToEnd, firstHigh) };
}

/** The prefix of the first group that has this id, from `depth` on. */
function groupOf(id: string, depth: number): string | undefined {
  const at = id.slice(depth).search(highCharacter);
  return at < 0 ? undefined : id.slice(0, depth + at);
}

/** The two halves of a group and the rest of the part, in the order of the scan. */
function remainingParts(part: Part, group: string, descending: boolean): Part[] {
  const [start, middle, end] = [group + firstHigh, group + firstAstral, endOfPrefix(group)];
  const astral = { from: middle, to: end, depth: group.length + 1 };
  const basic = { from: start, to: middle, depth: group.length + 1 };
  if (descending) return [basic, astral, { ...part, to: start }];
  return end === undefined ? [astral, basic] : [astral, basic, { ...part, from: end }];
}

/** The range that has all ids of a part between the ends. An end inside a group takes in the whole group. */
function rangeBetween(part: Part, { high, low }: Pick<IdScan, 'low' | 'high'>): StoredIdRange | undefined {
  const has = (id: string) => !isStoredBefore(id, part.from) && (part.to === undefined || isStoredBefore(id, part.to));
  let { from, to } = part;
  if (has(low)) from = groupOf(low, part.depth)?.concat(firstHigh) ?? low;
  else if (part.from < low) return undefined;
  if (high === undefined) return { from, to };
  if (has(high)) {
    const group = groupOf(high, part.depth);
    to = group === undefined ? `${high}\0` : endOfPrefix(group);
  } else if (part.from > high) return undefined;
  return { from, to };
}

function isStoredBefore(a: string, b: string): boolean {
  return compareStoredIds(a, b) < 0;
}

/** The first text in the store's order behind all that begin with the prefix. Undefined: there is none. */
function endOfPrefix(prefix: string): string | undefined {
  const characters = [...prefix];
  const at = characters.findLastIndex((character) => character !== '\u{10ffff}');
  if (at < 0) return undefined;
  const next = characters[at] === '\ud7ff' ? firstHigh : String.fromCodePoint(characters[at]!.codePointAt(0)! + 1);
  return characters.slice(0, at).join('') + next;
}

function commonPrefix(a: string, b: string): string {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length += 1;
  return a.slice(0, length).replace(loneSurrogateToEnd, '');
}
