/**
 * The commands of the cluster's log, by number, and the catalog that each leads to. The log of ../replica.ts has one document,
 * whose value is the number of the last command. Numbers grow along a log, so they serve as indexes.
 */

import type { PreSwitchFeed } from '../../src/core/replication/pre-switch-feeds.ts';
import {
  applyStrategySwitchCommand,
  type ReplicationStrategyAndOwners,
  type StrategySwitchCommand,
  type StrategySwitchState,
  type SwitchCutoverCommand,
} from '../../src/core/replication/switch-state.ts';
import { absent } from '../history.ts';
import type { SwitchingEdit, SwitchingRevision } from './replica.ts';

export interface SwitchingCatalog {
  /** The nodes with documents. All nodes vote, so an absent one hears the log when it returns. */
  readonly members: readonly string[];
  /** The number of the `succeed` that began the database. */
  readonly identity: number;
  readonly beginning?: SwitchCutoverCommand & Ended;
  readonly placement: ReplicationStrategyAndOwners;
  readonly switching?: StrategySwitchState | undefined;
}

/** Goes with `succeed`. */
interface Ended {
  /** The feeds of the old database, other than the base's. */
  readonly feeds?: readonly PreSwitchFeed[];
}

export type SwitchingWriteRequest =
  | { readonly kind: 'write'; readonly draft: SwitchingEdit }
  /** `late`: the revisions of a replica that was set aside. `offer`: those of a phone. */
  | { readonly kind: 'late' | 'offer'; readonly revisions: readonly SwitchingRevision[] };

export type SwitchingLogCommand =
  | (((StrategySwitchCommand & Ended) | SwitchingWriteRequest) & { readonly identity: number })
  | { readonly kind: 'members'; readonly members: readonly string[] };

export interface SwitchingLedgerEntry {
  readonly number: number;
  readonly before: number;
  readonly command: SwitchingLogCommand;
  /** After the command. */
  readonly catalog: SwitchingCatalog;
}

export class SwitchingLedger {
  readonly #first: SwitchingCatalog;
  readonly #links = new Map<number, SwitchingLedgerEntry>();

  constructor(members: readonly string[], placement: ReplicationStrategyAndOwners) {
    this.#first = { members, placement, identity: absent };
  }

  /** Numbers a command that comes after the one with the number `before`. */
  add(before: number, command: SwitchingLogCommand): number {
    const number = absent + this.#links.size + 1;
    const catalog = catalogAfter(this.catalogAt(before), command, number);
    this.#links.set(number, { number, before, command, catalog });
    return number;
  }

  commandAt(number: number): SwitchingLogCommand {
    return this.#links.get(number)!.command;
  }

  catalogAt(number: number): SwitchingCatalog {
    return this.#links.get(number)?.catalog ?? this.#first;
  }

  /** The commands after `from` in the log that ends with `through`. */
  between(from: number, through: number): readonly SwitchingLedgerEntry[] {
    const links: SwitchingLedgerEntry[] = [];
    for (let at = through; at > from; at = links.at(-1)!.before) links.push(this.#links.get(at)!);
    return links.reverse();
  }
}

function catalogAfter(catalog: SwitchingCatalog, command: SwitchingLogCommand, number: number): SwitchingCatalog {
  if (command.kind === 'members') return { ...catalog, members: command.members };
  if ('draft' in command || 'revisions' in command || command.identity !== catalog.identity) return catalog;
  const applied = applyStrategySwitchCommand(catalog.switching, command, number);
  switch (applied.kind) {
    case 'ignored':
      return catalog;
    case 'changed':
      return { ...catalog, switching: applied.state };
    case 'cancelled':
      return { ...catalog, switching: undefined };
    case 'succeeded':
      return {
        members: catalog.members,
        identity: number,
        beginning: command as SwitchCutoverCommand,
        placement: applied.to,
      };
  }
}
