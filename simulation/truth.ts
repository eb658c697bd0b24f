/**
 * The entries on which the group has agreed, in the order in which they were applied.
 *
 * A forced membership may continue without entries that the other side had committed, and the two sides may even have different
 * entries at the same places. From then on the forced side defines the truth:
 *
 *     lineage 0    1  2  3  4  5          the other side applied 4 and 5, and goes on as long as it is not fenced
 *     lineage 9    1  2  3  4' 9          forced at 4: later entries of the other side are given up
 *     lineage 9    1  2  3' 4' 9          only a deposed leader and the forced side had 3', so the sides differ from 3 on
 */

import type { SimulatedLogCommand } from './commands.ts';
import type { AppliedWrite, ClientRecord, TransactionRecord } from './history.ts';

export interface ForcedMembershipPoint {
  /** The time at which a node first led by it. */
  readonly at: number;
  readonly lineage: number;
  /** Index of the entry that forced the membership. Entries of the other side from here on are given up. */
  readonly index: number;
}

interface Sighting {
  readonly index: number;
  readonly term: number;
  /** The lineage that was known to the node that learnt of the commit. */
  readonly lineage: number;
  /** Undefined: the entry belongs to the group itself. */
  readonly command: SimulatedLogCommand | undefined;
}

export class AgreedLogOracle {
  readonly #applied = new Map<number, Sighting>();
  #forced: ForcedMembershipPoint | undefined;
  /** The first place at which the two sides have different entries. */
  #partedAt = Number.POSITIVE_INFINITY;

  forced(forced: ForcedMembershipPoint): void {
    this.#forced = forced;
  }

  see(sighting: Sighting): void {
    const known = this.#applied.get(sighting.index);
    if (known !== undefined && known.term !== sighting.term) this.#partedAt = Math.min(this.#partedAt, sighting.index);
    if (known === undefined || known.lineage < sighting.lineage) this.#applied.set(sighting.index, sighting);
  }

  /** Recovered writes are included only if they became current. */
  writes(): AppliedWrite[] {
    const came = new Set<number>();
    return this.#kept().flatMap(({ index, command }): AppliedWrite[] => {
      if (command === undefined || command.kind === 'transaction') return [];
      const { document, expected, value } = command;
      const isLate = command.kind === 'recovered';
      // A write that is recovered a second time changes nothing.
      if (isLate && came.has(value)) return [];
      if (isLate) came.add(value);
      if (isLate && !command.isCurrent) return [];
      return [{ index, document, expected, value, isLate }];
    });
  }

  /** Values that were recovered. */
  recovered(): readonly number[] {
    return this.#kept().flatMap(({ command }) => (command?.kind === 'recovered' ? [command.value] : []));
  }

  /**
   * The records that still bind the group after a forced membership. Only the other side's entries from the place at which the
   * sides differ are given up:
   * - An acknowledged write that is not at its place must still be kept, as an `async` one.
   * - An answer from a state with given-up entries does not count.
   * - An answer of the other side from an earlier state must show the content of that state. It need not be the newest state
   *   once the forced side can have a newer one.
   */
  binding(records: readonly ClientRecord[]): readonly ClientRecord[] {
    const forced = this.#forced;
    if (forced === undefined) return records;
    const kept = new Map(this.#kept().map(({ index, term }) => [index, term] as const));
    return records.map((record): ClientRecord => {
      const { result } = record;
      if (!('lineage' in result) || result.lineage >= forced.lineage) return record;
      if (record.kind === 'write' && result.kind === 'acknowledged') {
        if (kept.get(result.index) === result.term) return record;
        return { ...record, ack: { ...record.ack, kind: 'async' } };
      }
      const isWithin = result.index < Math.min(forced.index, this.#partedAt);
      const isOfAge = record.kind === 'read' && (record.level === 'eventual' || record.level === 'session');
      if (isWithin && (isOfAge || result.at < forced.at)) return record;
      return { ...record, result: { kind: 'refused', at: result.at } } as ClientRecord;
    });
  }

  /** Does the same as {@link binding} for transactions. One that was given up is left out, so it must show no effect. */
  bindingTransactions(records: readonly TransactionRecord[]): readonly TransactionRecord[] {
    const forced = this.#forced;
    const places = new Map(this.#kept().map(({ command, index }) => [command?.value, index]));
    return records.flatMap((record) => {
      const { result, value, writes } = record;
      if (forced === undefined || result === undefined || result.lineage >= forced.lineage) return record;
      const binds =
        result.kind === 'committed' && writes.length > 0
          ? (places.get(value) ?? Number.POSITIVE_INFINITY) <= Math.min(result.index, forced.index)
          : result.index < Math.min(forced.index, this.#partedAt) && result.at < forced.at;
      if (binds) return record;
      return places.has(value) ? { ...record, result: undefined } : [];
    });
  }

  #kept(): Sighting[] {
    const inOrder = [...this.#applied.values()].sort((left, right) => left.index - right.index);
    return inOrder.filter((sighting) => !this.#isGivenUp(sighting));
  }

  #isGivenUp({ index, lineage }: Sighting): boolean {
    return this.#forced !== undefined && lineage < this.#forced.lineage && index >= this.#forced.index;
  }
}
