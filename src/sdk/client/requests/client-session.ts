/**
 * Session consistency for the client library: the positions that a client has seen in each database.
 * `ClientCallExecutor` sends them as `Tercet-After`, and the node then shows nothing older.
 *
 * A position has parts, separated by commas. Of two parts `NAME:NUMBERS` with one name, the greater includes the smaller, so
 * any number of concurrent calls leaves one part for each name.
 */

const tokenLengthMax = 1_024;
const databasesMax = 10_000;

export class ReadYourWritesSession {
  /** The database that was used last comes last. */
  readonly #positions: Map<string, string>;

  /** A token comes from a cookie, so entries that do not fit into a header are left out. */
  constructor(token = '') {
    const entries = [...new URLSearchParams(token)].reverse();
    this.#positions = new Map(entries.filter(([, position]) => /^[ -~]{1,1024}$/.test(position)));
  }

  /** The positions of the databases that were used last, as many as fit. */
  get token(): string {
    let token = '';
    for (const entry of [...this.#positions].reverse()) {
      const longer = `${token && `${token}&`}${new URLSearchParams([entry])}`;
      if (longer.length > tokenLengthMax) break;
      token = longer;
    }
    return token;
  }

  positionOf(database: string): string | undefined {
    return this.#positions.get(database);
  }

  /** Whether the last answers came from a single-leader database. Its position is one entry of a log. */
  isSingleLeader(database: string): boolean {
    return /^\d+-\d+$/.test(this.positionOf(database) ?? '');
  }

  forget(database: string): void {
    this.#positions.delete(database);
  }

  /** The position of an answer replaces the parts that its request sent. */
  record(database: string, position: string, sent = ''): void {
    const positions = this.#positions;
    const kept = partsOf(positions.get(database)).filter((part) => !partsOf(sent).includes(part));
    const ascending = [...kept, ...partsOf(position)].sort((a, b) => (padded(a) < padded(b) ? -1 : 1));
    const greatest = new Map(ascending.map((part) => [part.replace(/(^|:)[\d-]+$/, ''), part]));
    positions.delete(database);
    positions.set(database, [...greatest.values()].join());
    if (positions.size > databasesMax) positions.delete(positions.keys().next().value!);
  }
}

function partsOf(position = ''): readonly string[] {
  return position.match(/[^, ]+/g) ?? [];
}

function padded(part: string): string {
  return part.replace(/\d+/g, (digits) => digits.padStart(16, '0'));
}
