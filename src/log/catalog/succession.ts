/**
 * The end of a switch on this node: one batch retires the old database and begins its successor, which has the same name.
 *
 *     entry 12: create "notes", identity 7f3a…     entry 90: succeed     "notes" is database 90, identity 5c1d…
 *
 * Entries of logs and frames between replicas name a reference or an identity, so nothing that was meant for the old database
 * reaches the new one. replication/succession.ts decides on which records the new one begins.
 *
 * A node that took no part in the switch has neither the base nor a copy. It joined later, or was removed and has returned:
 *
 *     the successor has no log     the old records stay as its replica, and the usual copying or comparing goes both ways
 *     it has a log                 the replica is marked as lacking until damage-repair.ts has fetched it whole
 *
 * An old replica that does not stay, and may have writes that the base never got, is set aside and moves in.
 */

import { isLogged } from '../../config/strategies.ts';
import type { Databases, PlacedDatabase } from '../../database/databases.ts';
import { continueFeed } from '../../database/feed/feed-past.ts';
import { switched } from '../../database/gate.ts';
import { instanceName } from '../../database/instance.ts';
import type { EndedSwitch, Predecessor, Switching } from '../../database/model.ts';
import { adminsOnly, decodeSettings, encodeSettings, settingsFor } from '../../database/settings.ts';
import type { Counters } from '../../database/writing/turn.ts';
import type { FormerFeed } from '../../replication/former-feeds.ts';
import { successionOf } from '../../replication/succession.ts';
import { isHolder, type Succeed } from '../../replication/switch-state.ts';
import { DatabaseKeys, keyKinds } from '../../store/keys.ts';
import type { Operation, Store } from '../../store/store.ts';
import type { Catalog } from './catalog.ts';
import type { DatabaseRef } from './commands.ts';
import { originOf } from './feed-lineage.ts';
import type { ToldDatabase } from './group-content.ts';
import { reachedCopy } from './reached-copies.ts';
import { identityOf } from './replication-choice.ts';
import { nameAside } from './set-aside.ts';

/** Late writes to a database that has switched more often than this do not find it. */
const pastMax = 16;

export interface SuccessionContext {
  readonly store: Store;
  readonly databases: Databases;
  readonly catalog: Pick<Catalog, 'createOptions' | 'incarnationAside' | 'basePlaces'>;
  readonly self: string;
}

export interface Succession {
  readonly name: string;
  /** Those of the successor. */
  readonly reference: DatabaseRef;
  readonly identity: string;
  readonly switching: Switching;
  readonly ended: EndedSwitch;
  readonly step: Succeed;
  readonly feeds: readonly FormerFeed[];
}

/** @param withIt operations that become durable in the same batch */
export async function succeed(
  context: SuccessionContext,
  succession: Succession,
  withIt: readonly Operation[],
): Promise<void> {
  const { databases, store } = context;
  const { ended, feeds, identity, name, reference, step, switching } = succession;
  const choice = { ...switching.to, lastSwitch: ended, past: pastOf(databases, name, step) };
  const { number, operations, placed } = await inherit(context, { name, reference, identity, choice }, { feeds });
  const from = databases.numberOf(name);
  await databases.exchange({ placed, dropped: [], refusal: switched() }, async (exchanging) => {
    await store.commit([...exchanging, ...operations(), settingsOf(store, { from, to: number }, switching), ...withIt]);
    return true;
  });
}

export interface Inheritance {
  /** The number of the successor's records. */
  readonly number: number;
  /** The successor, and the old replica if that is set aside. */
  readonly placed: readonly PlacedDatabase[];
  /** For the batch of the exchange. The old replica must be retired by then. */
  operations(): readonly Operation[];
}

/** The database here that has the name of this one, if one or more switches have led from it to this one. */
export function predecessorHere(databases: Databases, { choice, name }: ToldDatabase): Predecessor | undefined {
  if (!databases.has(name) || databases.replication(name).reference === undefined) return undefined;
  return choice.past?.find(({ identity }) => originOf(identity) === originOf(identityOf(databases, name)));
}

/**
 * Decides what takes the place of the predecessor here.
 * @param feeds those that ended with the last switch; without them, their readers begin again
 * @param whole the number under which a fetched state has brought all records of the successor
 */
export async function inherit(
  context: SuccessionContext,
  successor: ToldDatabase,
  { feeds, whole }: { readonly feeds?: readonly FormerFeed[]; readonly whole?: number | undefined },
): Promise<Inheritance> {
  const { catalog, databases, self, store } = context;
  const { choice, name } = successor;
  const [old, former] = [databases.get(name), databases.replication(name)];
  const predecessor = predecessorHere(databases, successor)!;
  const { at } = predecessor;
  const copy = former.switching && reachedCopy(store, former.switching.prepared, at);
  const own = { incarnation: old.isLacking ? '' : old.incarnation, place: old.place };
  const holds = isHolder(choice, self);
  const decided = successionOf({ own, copy: copy && at, isHolder: holds }, predecessor);
  const options = catalog.createOptions(successor);
  const hasLog = isLogged(choice) || options.replication.region !== undefined;
  const isDirect = predecessor === choice.past?.at(-1);
  const isEqual = isDirect && decided.takes !== 'nothing' && whole === undefined;
  if (isEqual || (holds && !hasLog)) {
    const number = copy?.number ?? databases.numberOf(name);
    if (isEqual) catalog.basePlaces.set(number, at.place);
    const operations = () => [
      ...(copy?.operations ?? []),
      ...withoutEntry(store, number),
      unmarkLacking(number),
      ...(isEqual ? continued(store, number, successor, feeds) : []),
    ];
    return { number, placed: [{ name, number, ...options }], operations };
  }
  const number = whole ?? (await databases.reserve());
  const isLacking = hasLog && whole === undefined;
  // A replica that is not sealed may be taking a write at this moment.
  const isStill = isLogged(former) || old.gate.isSealed;
  const movesIn = !isStill || ('old' in decided && decided.old === 'moves_in');
  const aside = movesIn ? [movingIn(context, successor, predecessor)] : [];
  return {
    number,
    placed: [{ name, number, ...options }, ...aside],
    operations: () => [...(isLacking ? [markLacking(number)] : []), ...aside.map((each) => forAdmins(each.number))],
  };
}

export function markLacking(number: number): Operation {
  return { kind: 'put', key: new DatabaseKeys(number).single(keyKinds.lacking), value: new Uint8Array(0) };
}

export function unmarkLacking(number: number): Operation {
  return { kind: 'delete', key: new DatabaseKeys(number).single(keyKinds.lacking) };
}

function movingIn(
  { catalog, databases }: SuccessionContext,
  { identity, name }: ToldDatabase,
  predecessor: Predecessor,
): PlacedDatabase {
  const incarnation = catalog.incarnationAside(predecessor.identity);
  const number = databases.numberOf(name);
  const movesAfter = catalog.basePlaces.get(number) ?? 0;
  return {
    name: nameAside(name, incarnation),
    number,
    incarnation,
    replication: { strategy: 'multi-leader', movesInto: name, movesIntoIdentity: identity, movesAfter },
  };
}

/** The rights of the old replica may have been taken away since, and its rule for conflicts must not make new revisions. */
function forAdmins(number: number): Operation {
  const value = encodeSettings({ ...decodeSettings(undefined), security: adminsOnly });
  return { kind: 'put', key: new DatabaseKeys(number).single(keyKinds.settings), value };
}

function pastOf(databases: Databases, name: string, { at, gathered }: Succeed): readonly Predecessor[] {
  const replication = databases.replication(name);
  const identity = identityOf(databases, name);
  const ended = {
    reference: replication.reference!,
    identity,
    instance: instanceName(identity, replication),
    at,
    gathered,
  };
  return [...(replication.past ?? []), ended].slice(-pastMax);
}

/** Makes the records of the base, or of a copy of it, those of a whole replica of the successor. */
function continued(
  store: Store,
  number: number,
  { identity }: ToldDatabase,
  feeds: readonly FormerFeed[] | undefined,
): readonly Operation[] {
  const keys = new DatabaseKeys(number);
  // All owners count as joined, so an owner without this note is filled before it answers.
  const whole: Operation = { kind: 'put', key: keys.single(keyKinds.whole), value: Buffer.from(identity) };
  return [...(feeds === undefined ? [] : continueFeed({ keys, store }, feeds)), whole];
}

/** The cluster's log says the settings, so those of this node count, not those of the base. */
function settingsOf(
  store: Store,
  numbers: { readonly from: number; readonly to: number },
  { resolver }: Switching,
): Operation {
  const keyOf = (number: number) => new DatabaseKeys(number).single(keyKinds.settings);
  const settings = { ...decodeSettings(store.get(keyOf(numbers.from))), ...settingsFor(resolver) };
  return { kind: 'put', key: keyOf(numbers.to), value: encodeSettings(settings) };
}

/** Forgets which entry of another log changed the database last. Otherwise it would skip entries of the present one. */
export function withoutEntry(store: Store, number: number): readonly Operation[] {
  const key = new DatabaseKeys(number).single(keyKinds.counters);
  const bytes = store.get(key);
  if (bytes === undefined) return [];
  const { lastEntry, ...counters } = JSON.parse(Buffer.from(bytes).toString()) as Counters;
  return lastEntry === undefined ? [] : [{ kind: 'put', key, value: Buffer.from(JSON.stringify(counters)) }];
}
