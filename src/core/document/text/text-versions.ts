/**
 * The version history of a collaborative text: who changed what, and when. Live documents and devices add, list and
 * diff the versions. The history is part of the text's Yjs state, so it merges with the text and outlives compaction.
 *
 *     version 1   14:02   Ann        Hello
 *     version 2   14:05   Ben        Hello world
 *
 * A version names only the edits that are new in it. Yjs keeps every character with its author, also deleted ones. So the text
 * of each version can be shown, and the difference between any two.
 */

import { fromBase64, toBase64 } from 'lib0/buffer';
import {
  createSnapshot,
  type Doc,
  decodeSnapshot,
  emptySnapshot,
  encodeSnapshot,
  type ID,
  type Snapshot,
  snapshot,
} from 'yjs';
import { isJsonObject } from '../json/json-values.ts';
import { isDatabaseStamp } from './database-stamps.ts';
import { keepsTextHistory } from './history-setting.ts';
import { diffRichText, isRichText } from './rich-text.ts';
import { wasTextEverConverted } from './rich-text-conversion.ts';
import { textAtYjsSnapshot } from './shared-text.ts';
import {
  createTextDeleterLookup,
  recordTextAuthorship,
  textAuthorshipRecordsOf,
  yjsTextHistoryKey,
} from './text-authorship.ts';
import { yjsTextKey } from './text-pieces.ts';
import { subtractYjsSnapshot, unionYjsSnapshots } from './yjs-snapshots.ts';

/** The last time that a `Date` can hold. */
const timeMsMax = 8.64e15;

export interface Version {
  /** Milliseconds since 1970. Undefined for edits that no version names yet. */
  readonly timeMs: number | undefined;
  /** The people who made its edits, as far as they are known. */
  readonly by: readonly string[];
  /** The time of an earlier version that this one brought back. */
  readonly restoresMs?: number;
}

/** A version as the list keeps it. */
interface Entry {
  readonly timeMs: number;
  readonly by: readonly string[];
  /** The new edits, as a snapshot of Yjs in Base64. */
  readonly edits: string;
  /** The number under which the node wrote this entry. Entries are no edits of the text. */
  readonly client: number;
  /** The names behind the numbers that Yjs gives to authors. */
  readonly names: Readonly<Record<string, string>>;
}

export interface Change {
  readonly text: string;
  /** Absent for text that both versions have. */
  readonly change?: 'added' | 'removed';
  readonly by?: string;
}

/**
 * Adds a version with all edits that no other one has. Does nothing when there are none.
 * @param state leaves later edits to the next version
 */
export function addTextHistoryVersion(
  doc: Doc,
  { by, nameOf, timeMs }: Pick<Entry, 'by' | 'timeMs'> & { nameOf(client: number): string | undefined },
  state = snapshot(doc),
): void {
  const edits = newEdits(doc, state);
  if (edits === undefined) return;
  const names: Record<string, string> = {};
  for (const client of edits.sv.keys()) {
    const name = nameOf(client);
    if (name !== undefined) names[client] = name;
  }
  const entry: Entry = {
    timeMs,
    by: [...new Set([...Object.values(names), ...by])].toSorted(),
    edits: toBase64(encodeSnapshot(edits)),
    client: doc.clientID,
    names,
  };
  doc.getArray<Entry>(yjsTextHistoryKey).push([entry]);
}

/** Only editors that hold the state add versions and authorship records. */
export function wasTextEditedLive(doc: Doc): boolean {
  return doc.getArray(yjsTextHistoryKey).length > 0;
}

/** A document without versions needs one entry too, because merges and erasures know the state of an editor by this list. */
export function flagTextAsEditedLive(doc: Doc): void {
  if (!wasTextEditedLive(doc)) recordTextAuthorship(doc, { by: '', timeMs: 0, deleted: [] });
}

/** Oldest first. */
export function listTextVersions(doc: Doc): readonly Version[] {
  if (!keepsTextHistory(doc)) return [];
  const latest = newEdits(doc);
  const entries = [...entriesOf(doc), ...(latest ? [{ by: [], timeMs: undefined, state: latest }] : [])];
  const versions: Version[] = entries.map(({ by, timeMs }) => ({ by, timeMs }));
  const names = authorNamesByYjsClient(doc);
  for (const { client, clock, restoresMs } of textAuthorshipRecordsOf(doc)) {
    if (restoresMs === undefined) continue;
    const at = entries.findIndex(({ state }) => (state.sv.get(client) ?? 0) > clock);
    if (at >= 0) versions[at] = { ...versions[at]!, restoresMs };
  }
  return versions.map((version, at) => {
    const authors = [...entries[at]!.state.sv.keys()].flatMap((client) => names.get(String(client)) || []);
    return { ...version, by: [...new Set([...version.by, ...authors])].toSorted() };
  });
}

/** The names behind the numbers of authors. A name that a node has recorded counts before an authorship record. */
export function authorNamesByYjsClient(doc: Doc): ReadonlyMap<string, string> {
  return new Map([
    ...textAuthorshipRecordsOf(doc).map(({ client, by }) => [String(client), by] as const),
    ...entriesOf(doc).flatMap(({ names }) => Object.entries(names)),
  ]);
}

/** The text as it was in a version. @param count of the versions up to that one */
export function textAtVersion(doc: Doc, count: number): string {
  return textFieldAtYjsSnapshot(doc, yjsSnapshotOfVersion(doc, count));
}

export function textFieldAtYjsSnapshot(doc: Doc, state: Snapshot): string {
  if (wasPlainTextAt(doc, state)) return textAtYjsSnapshot(doc, state);
  return diffRichText(doc, emptySnapshot, state)
    .map(({ text }) => text)
    .join('');
}

/** A converted text has plain versions before its rich ones. */
export function wasPlainTextAt(doc: Doc, state: Snapshot): boolean {
  return !isRichText(doc) || (wasTextEverConverted(doc) && textAtYjsSnapshot(doc, state) !== '');
}

/** The text of a later version, with what was added to an earlier one and what was removed. */
export function diffTextVersions(doc: Doc, from: number, to: number): readonly Change[] {
  const names = authorNamesByYjsClient(doc);
  const parts: readonly { insert?: unknown; attributes?: { ychange?: Omit<Change, 'text'> } }[] = doc.transact(
    (transaction) => {
      const deleterOf = createTextDeleterLookup(transaction);
      const describe = (change: Change['change'], id: ID) => {
        const name = change === 'added' ? names.get(String(id.client)) : deleterOf(id);
        return { change, ...(name !== undefined && { by: name }) };
      };
      const [before, after] = [yjsSnapshotOfVersion(doc, from), yjsSnapshotOfVersion(doc, to)];
      const hasPlain = wasPlainTextAt(doc, before) || wasPlainTextAt(doc, after);
      const plain = hasPlain ? doc.getText(yjsTextKey).toDelta(after, before, describe) : [];
      if (!isRichText(doc)) return plain;
      const rich = diffRichText(doc, before, after).map(({ change, id, text }) => ({
        insert: text,
        attributes: { ychange: change && (id ? describe(change, id) : { change }) },
      }));
      return [...plain, ...rich];
    },
  );
  return parts.flatMap(({ attributes, insert }) =>
    typeof insert === 'string' ? [{ text: insert, ...attributes?.ychange }] : [],
  );
}

interface ReadEntry extends Entry {
  readonly state: Snapshot;
}

function entriesOf(doc: Doc): readonly ReadEntry[] {
  return doc
    .getArray(yjsTextHistoryKey)
    .toArray()
    .flatMap((entry) => readEntry(entry) ?? [])
    .toSorted((a, b) => a.timeMs - b.timeMs)
    .filter((entry, at, all) => !isRepeat(entry, all[at - 1]));
}

/** Two devices that go on from the same text both make a version of it. */
function isRepeat(entry: Entry, former: Entry | undefined): boolean {
  return entry.edits === former?.edits && entry.timeMs === former.timeMs;
}

/** Undefined for anything that no node has written: editors can write into the list, too. */
function readEntry(value: unknown): ReadEntry | undefined {
  if (!isJsonObject(value)) return undefined;
  const { by, client, edits, names, timeMs } = value;
  const isValid =
    typeof edits === 'string' &&
    typeof timeMs === 'number' &&
    Math.abs(timeMs) <= timeMsMax &&
    typeof client === 'number' &&
    isJsonObject(names) &&
    Object.values(names).every(isText) &&
    Array.isArray(by) &&
    by.every(isText);
  if (!isValid) return undefined;
  try {
    const state = decodeSnapshot(fromBase64(edits));
    return { by, client, edits, names: names as Entry['names'], timeMs, state };
  } catch {
    return undefined;
  }
}

function isText(value: unknown): value is string {
  return typeof value === 'string';
}

/** What the text had in the first `count` versions. One more than there are stands for the present. */
export function yjsSnapshotOfVersion(doc: Doc, count: number): Snapshot {
  const entries = entriesOf(doc);
  if (count > entries.length) return snapshot(doc);
  return unionYjsSnapshots(entries.slice(0, count).map(({ state }) => state));
}

/** The edits that no version has. */
function newEdits(doc: Doc, present = snapshot(doc)): Snapshot | undefined {
  const entries = entriesOf(doc);
  const writers = new Set([doc.clientID, ...entries.map(({ client }) => client)]);
  const clocks = new Map([...present.sv].filter(([client]) => !writers.has(client) && !isDatabaseStamp(client)));
  return subtractYjsSnapshot(createSnapshot(present.ds, clocks), unionYjsSnapshots(entries.map(({ state }) => state)));
}
