/**
 * Finds the old fields whose values an app's `upgrade` moves, by trying it on made-up documents. Devices and clients do so for their
 * writes, so that an old app's concurrent value hides none of theirs (core/document/merge/renamed-fields.ts).
 *
 * An old field is one that the document has, or that the upgrade asks for, and that its result lacks. So the name of a missing field
 * stays unknown if the upgrade looks for it only in a copy of its argument. A document that still has the field brings a warning of that.
 */

import {
  buildDocumentFromFieldPaths,
  formatFieldPath,
  valueAtFieldPath,
} from '../../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import type { MovedField } from '../../../core/document/merge/renamed-fields.ts';
import { differingNames, isSameValue } from './document-differences.ts';
import { runUpgrade } from './upgrade-function.ts';

type Path = readonly string[];
type Upgrade = (document: JsonObject) => JsonObject;
type Copy = (document: JsonObject) => JsonObject;

interface Trial {
  readonly stored: JsonObject;
  readonly upgraded: JsonObject;
  /** Undefined if the upgrade throws. `watch` gives it a stand-in for the document. */
  readonly tried: (document: JsonObject, watch?: Copy) => JsonObject | undefined;
}

/** As many as the version vectors of an object remember. Each costs at least two calls of the upgrade. */
const triedFieldsMax = 250;
/** An upgrade may take only one type, or ask only whether a value is true. */
const madeUpValues = ['?', 0, true, ['?']];

const copyByJson: Copy = (document) => JSON.parse(JSON.stringify(document));
const withValue = (document: JsonObject, path: Path, value: unknown) =>
  buildDocumentFromFieldPaths([[path, value]], document);

/** The old fields that have been checked for the warning. */
const checkedNames = new Set<string>();

/** @param copy gives a document as it would be stored */
export function findMovedFields(stored: JsonObject, upgrade: Upgrade, copy = copyByJson): MovedField[] {
  const tried: Trial['tried'] = (document, watch = (each) => each) => {
    try {
      const given = copy(document);
      return copy(runUpgrade(upgrade, given, watch(given)));
    } catch {
      // An upgrade need not cope with a made-up value.
      return undefined;
    }
  };
  const upgraded = tried(stored);
  if (upgraded === undefined) return [];
  const moved = movedFieldsIn({ stored, tried, upgraded });
  for (const { from } of moved) {
    const name = formatFieldPath(from);
    if (valueAtFieldPath(stored, from) === undefined || checkedNames.has(name) || checkedNames.size >= triedFieldsMax)
      continue;
    checkedNames.add(name);
    if (!movedFieldsIn({ stored: upgraded, tried, upgraded }).some((each) => each.from[0] === from[0]))
      warnOfUnknownField(name);
  }
  return moved;
}

function warnOfUnknownField(name: string): void {
  console.warn(
    `Tercet cannot tell from an upgraded document that \`upgrade\` moves "${name}", so an old app's "${name}" may hide a concurrent value or be ignored. Read it from the argument itself, and let any value of it win: ({ name, ...item }) => ({ ...item, title: name ?? item.title })`,
  );
}

function movedFieldsIn(trial: Trial): MovedField[] {
  const { stored, tried, upgraded } = trial;
  const missing = new Map<string, Path>();
  const note = (path: Path) => {
    // Objects get these from their prototype, and the copy of a result asks for `toJSON` and `then`.
    const isBuiltIn = path.some((name) => name in Object.prototype || /^(toJSON|then)$/.test(name));
    const isMissing = (valueAtFieldPath(upgraded, path) ?? null) === null;
    if (isMissing && !isBuiltIn && path[0]![0] !== '_' && missing.size < triedFieldsMax)
      missing.set(JSON.stringify(path), path);
  };
  const noteReadsIn = (document: JsonObject) => tried(document, (given) => withWatchedReads(given, [], note));
  for (const name of Object.keys(stored)) note([name]);
  noteReadsIn(stored);
  // An object that the upgrade adds may get an old field too.
  if (!isSameValue(stored, upgraded)) noteReadsIn(upgraded);
  const moved: MovedField[] = [];
  for (const from of missing.values()) {
    if (moved.some((each) => each.from.every((name, at) => name === from[at]))) continue;
    const found = movesOf(from, trial);
    moved.push(...found);
    // The upgrade may take a value out of an object of this name. The loop goes on with those paths.
    if (found.length === 0) noteReadsIn(withValue(upgraded, from, {}));
  }
  return moved;
}

function movesOf(from: Path, trial: Trial): MovedField[] {
  const { stored, tried, upgraded } = trial;
  const marker = [{ from }];
  const probed = tried(withValue(upgraded, from, marker));
  // An optional field of today's shape stays.
  if (probed && valueAtFieldPath(probed, from) !== undefined) return [];
  const to = Object.keys({ ...probed }).find((name) => isSameValue(probed![name], marker));
  if (to !== undefined && isRename(from, to, marker, trial)) return [{ from, to, isRename: true }];
  const hidden = [
    ...madeUpValues.flatMap((value) => namesHiddenBy(from, value, upgraded, trial)),
    // A table of the old values knows no made-up one.
    ...namesHiddenBy(from, valueAtFieldPath(stored, from), stored, trial),
  ];
  return Array.from(new Set(hidden), (name) => ({ from, to: name, isRename: false }));
}

/** Objects and shared texts are not one value. */
function isRename(from: Path, to: string, marker: unknown, { stored, tried, upgraded }: Trial): boolean {
  const old = valueAtFieldPath(stored, from);
  if (from.length > 1 || isJsonObject(upgraded[to]) || [...from, to].some((name) => /^(text|yjs)$/.test(name)))
    return false;
  const wanted = withValue(upgraded, [to], marker);
  return (
    (old === undefined || isSameValue(old, upgraded[to])) &&
    [stored, upgraded].every((document) => isSameValue(tried(withValue(document, from, marker)), wanted))
  );
}

function namesHiddenBy(from: Path, value: unknown, document: JsonObject, { tried }: Trial): string[] {
  const once = value === undefined ? undefined : tried(withValue(document, from, value));
  if (once === undefined || valueAtFieldPath(once, from) !== undefined) return [];
  const twice = tried(withValue(once, from, value));
  // An upgrade that joins the old value with the stored one hides neither.
  if (twice !== undefined && !isSameValue(once, twice)) return [];
  return differingNames(tried(withValue(document, from, undefined)) ?? document, once);
}

function withWatchedReads(object: JsonObject, path: Path, onRead: (path: Path) => void): JsonObject {
  return new Proxy(object, {
    get(target, name) {
      const value = Reflect.get(target, name);
      if (typeof name !== 'string') return value;
      onRead([...path, name]);
      return isJsonObject(value) ? withWatchedReads(value, [...path, name], onRead) : value;
    },
    has(target, name) {
      if (typeof name === 'string') onRead([...path, name]);
      return Reflect.has(target, name);
    },
  });
}
