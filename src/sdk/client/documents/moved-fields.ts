/**
 * Finds the old fields whose values an app's `upgrade` moves, by trying it on made-up documents. Devices and clients do so for their
 * writes, so that an old app's concurrent value hides none of theirs (core/document/merge/renamed-fields.ts).
 *
 * An old field is one that the document has, or that the upgrade asks for, and that its result lacks. So the name of a missing field
 * stays unknown if the upgrade looks for it only in a copy of its argument. A document that still has the field brings a warning of that,
 * and a rule of the database can name the move (move-rules.ts).
 */

import {
  buildDocumentFromFieldPaths,
  formatFieldPath,
  valueAtFieldPath,
} from '../../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import { type DeclaredMove, listDeclaredMoves } from '../../../core/document/merge/field-rules.ts';
import type { MovedField } from '../../../core/document/merge/renamed-fields.ts';
import { differingNames, isSameValue } from './document-differences.ts';
import { runUpgrade } from './upgrade-function.ts';

type Path = readonly string[];
type Upgrade = (document: JsonObject) => JsonObject;
type Copy = (document: JsonObject) => JsonObject;

export interface FoundMove extends MovedField {
  /** The path of `to`, or of the one place inside it that the old field fills. */
  readonly target: Path;
}

interface Trial {
  readonly stored: JsonObject;
  readonly upgraded: JsonObject;
  /** Undefined if the upgrade throws. */
  readonly tried: (document: JsonObject) => JsonObject | undefined;
  /** The paths that the upgrade asks for in a document. */
  readonly readsIn: (document: JsonObject) => Path[];
}

/** As many as the version vectors of an object remember. Each costs at least two calls of the upgrade. */
const triedFieldsMax = 250;
/** An upgrade may take only one type, split a text into words, or ask only whether a value is true. */
const madeUpValues = ['? ? ?', 0, true, ['?']];

const isOrdinary = (name: string) => name[0] !== '_';
const copyByJson: Copy = (document) => JSON.parse(JSON.stringify(document));
const withValue = (document: JsonObject, path: Path, value: unknown) =>
  buildDocumentFromFieldPaths([[path, value]], document);

/** The old fields that have been checked for the warning, each with the source of its upgrade. */
const checkedFields = new Set<string>();

interface TrialOptions {
  /** Gives a document as it would be stored. */
  readonly copy?: Copy;
  /** The `fields` of the app's config file. A move that they name needs no warning. */
  readonly fields?: object | undefined;
}

export function findMovedFields(
  stored: JsonObject,
  upgrade: Upgrade,
  { copy = copyByJson, fields }: TrialOptions = {},
): FoundMove[] {
  const tried = (document: JsonObject) => unlessThrown(() => copy(runUpgrade(upgrade, copy(document))));
  const readsIn = (document: JsonObject) => {
    const paths: Path[] = [];
    unlessThrown(() => upgrade(withWatchedReads(copy(document), [], (path) => paths.push(path))));
    return paths;
  };
  const upgraded = tried(stored);
  if (upgraded === undefined) return [];
  const trial = { readsIn, stored, tried, upgraded };
  const moved = movedFieldsIn(trial);
  for (const { from } of movesWithoutRule(moved, fields))
    if (valueAtFieldPath(stored, from) !== undefined) warnIfUnknownLater(from, upgrade, trial);
  return moved;
}

/** The rule for a field inside an old object counts for the object, which a document may have as a whole. */
export function movesWithoutRule(moved: readonly FoundMove[], fields: object | undefined): FoundMove[] {
  const declared = listDeclaredMoves(fields);
  const begins = (path: Path, pattern: Path) =>
    pattern.length <= path.length && pattern.every((name, at) => name === '*' || name === path[at]);
  const names = (move: FoundMove, { from, to }: DeclaredMove) =>
    from.length >= move.from.length && begins(move.from, from.slice(0, move.from.length)) && begins(move.target, to);
  return moved.filter((move) => !declared.some((rule) => names(move, rule)));
}

/** An upgrade need not cope with a made-up document. */
export function unlessThrown<Result>(work: () => Result): Result | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

function warnIfUnknownLater(from: Path, upgrade: Upgrade, trial: Trial): void {
  const name = formatFieldPath(from);
  if (checkedFields.size >= triedFieldsMax || checkedFields.has(`${name} ${upgrade}`)) return;
  checkedFields.add(`${name} ${upgrade}`);
  if (movedFieldsIn({ ...trial, stored: trial.upgraded }).some((each) => each.from[0] === from[0])) return;
  console.warn(
    `Tercet cannot tell from an upgraded document that \`upgrade\` moves "${name}", so an old app's "${name}" may hide a concurrent value or be ignored. Read it from the argument itself, and let any value of it win: ({ name, ...item }) => ({ ...item, title: name ?? item.title })`,
  );
}

function movedFieldsIn(trial: Trial): FoundMove[] {
  const { readsIn, stored, upgraded } = trial;
  const missing = new Map<string, Path>();
  const note = (paths: readonly Path[]) => {
    for (const path of paths) {
      const isField = isOrdinary(path[0]!) && !path.some((name) => name in Object.prototype);
      if (isField && valueAtFieldPath(upgraded, path) === undefined && missing.size < triedFieldsMax)
        missing.set(JSON.stringify(path), path);
    }
  };
  const read = readsIn(stored);
  note([...read, ...Object.keys(stored).map((name) => [name])]);
  // An old app may write into an object that the upgrade adds, or put an object in the place of a null.
  const objects = read.filter((path) => valueAtFieldPath(upgraded, path) === null).map((path) => [path, {}] as const);
  if (objects.length > 0 || !isSameValue(stored, upgraded))
    note(readsIn(buildDocumentFromFieldPaths(objects, upgraded)));
  const moved: FoundMove[] = [];
  const idle: Path[] = [];
  for (const from of missing.values()) {
    if (moved.some((each) => each.from.every((name, at) => name === from[at]))) continue;
    const found = movesOf(from, trial);
    moved.push(...(found ?? []));
    if (found?.length === 0) idle.push(from);
    // The upgrade may take a value out of an object of this name. The loop goes on with those paths.
    if (!found?.length) note(readsIn(withValue(upgraded, from, {})));
  }
  // The upgrade may need several old fields together, such as a first and a last name.
  const all = buildDocumentFromFieldPaths(
    idle.map((path) => [path, '?']),
    upgraded,
  );
  for (const from of idle.length > 1 ? idle : []) moved.push(...movesTo(pathsHiddenBy(from, '?', all, trial), from));
  return moved.filter(({ to }) => isOrdinary(to));
}

/** Undefined for an optional field of today's shape. */
function movesOf(from: Path, trial: Trial): FoundMove[] | undefined {
  const { stored, tried, upgraded } = trial;
  const marker = [{ from }];
  const probed = tried(withValue(upgraded, from, marker));
  if (probed && valueAtFieldPath(probed, from) !== undefined) return undefined;
  const to = Object.keys({ ...probed }).find((name) => isSameValue(probed![name], marker));
  if (to !== undefined && isRename(from, to, marker, trial)) return [{ from, to, target: [to], isRename: true }];
  const hidden = [
    ...madeUpValues.flatMap((value) => pathsHiddenBy(from, value, upgraded, trial)),
    // A table of the old values knows no made-up one.
    ...pathsHiddenBy(from, valueAtFieldPath(stored, from), stored, trial),
  ];
  return movesTo(hidden, from);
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

function pathsHiddenBy(from: Path, value: unknown, document: JsonObject, { tried }: Trial): Path[] {
  const old = withValue(document, from, value);
  const once = value === undefined ? undefined : tried(old);
  if (once === undefined || valueAtFieldPath(once, from) !== undefined) return [];
  const twice = tried(withValue(once, from, value));
  // An upgrade that joins the old value with the stored one hides neither.
  if (twice !== undefined && !isSameValue(once, twice)) return [];
  const paths = changedLeafPaths(tried(withValue(document, from, undefined)) ?? document, once);
  const again = paths.length > 0 && tried(old);
  return paths.filter((path) => {
    const made = valueAtFieldPath(once, path);
    const items = Array.isArray(made) && valueAtFieldPath(tried(withValue(old, path, ['!'])), path);
    // A default such as a random id or the present time differs in each result.
    return isSameValue(made, valueAtFieldPath(again, path)) && !(Array.isArray(items) && items.includes('!'));
  });
}

function changedLeafPaths(before: unknown, after: unknown): Path[] {
  if (isSameValue(before, after)) return [];
  const inner = isJsonObject(after) ? differingNames(isJsonObject(before) ? before : {}, after) : [];
  if (inner.length === 0) return [[]];
  return inner.flatMap((name) =>
    changedLeafPaths(valueAtFieldPath(before, [name]), valueAtFieldPath(after, [name])).map((path) => [name, ...path]),
  );
}

/** One move for each field of the document, to the place that has all its hidden paths. */
function movesTo(hidden: readonly Path[], from: Path): FoundMove[] {
  const targets = new Map<string, Path>();
  for (const path of hidden) {
    const end = (targets.get(path[0]!) ?? path).findIndex((name, at) => name !== path[at]);
    targets.set(path[0]!, (targets.get(path[0]!) ?? path).slice(0, end < 0 ? undefined : end));
  }
  return Array.from(targets, ([to, target]) => ({ from, to, target, isRename: false }));
}

function withWatchedReads(object: JsonObject, path: Path, onRead: (path: Path) => void): JsonObject {
  const watch =
    <Result>(read: (target: JsonObject, name: PropertyKey) => Result) =>
    (target: JsonObject, name: PropertyKey) => {
      if (typeof name === 'string') onRead([...path, name]);
      return read(target, name);
    };
  const get = (target: JsonObject, name: PropertyKey) => {
    const value = Reflect.get(target, name);
    return isJsonObject(value) ? withWatchedReads(value, [...path, String(name)], onRead) : value;
  };
  const [has, getOwnPropertyDescriptor] = [watch(Reflect.has), watch(Reflect.getOwnPropertyDescriptor)];
  return new Proxy(object, { get: watch(get), has, getOwnPropertyDescriptor });
}
