/**
 * Widens the selector that a device syncs for a database with the option `upgrade`, for open-device-database.ts.
 *
 * A node matches the stored document, and a view matches the upgraded one. So each condition also lets through the documents that
 * lack its field: `{"archived":false}` becomes `{"archived":{"$or":[{"$eq":false},{"$exists":false}]}}`. It also lets through those
 * that have an old field which the upgrade moves there, because that value hides the stored one.
 *
 * A value that is stored has to match as it is. `upgrade` is any function, so only a sync of all documents could tell which other
 * values it turns into matching ones. A device that happens to have such a document tells the app.
 */

import { formatFieldPath, splitFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonObject, isJsonPrimitive } from '../../../core/document/json/json-values.ts';
import { pairsItsWildcards } from '../../../core/document/merge/declared-moves.ts';
import type { DeclaredMove } from '../../../core/document/merge/field-rules.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import { deviceEntryLiveLeaves } from '../core/document-entry.ts';
import type { DeviceSyncContext } from '../sync/sync-link.ts';
import { compileDeviceSelector } from './compiled-query.ts';
import type { DeviceDatabaseView } from './database-views.ts';
import { mapInPageTimeSlices } from './page-time-slices.ts';
import { storedDocumentOf } from './stored-document.ts';

/** A node limits the conditions of a selector, so widening adds no more tests than these. */
const addedTestsMax = 200;
/** As on a node that has the default limit. */
const conditionsMax = 10_000;

/** Takes JSON, and gives JSON or `''` for all documents. An invalid selector stays invalid, so that the node refuses it. */
export function selectorTextWithMissingFields(text: string, moves: readonly DeclaredMove[]): string {
  const given = JSON.parse(text);
  const { condition } = widen(given, { isInField: false, moves, negated: false });
  const outgrowsLimit = countConditions(condition) > conditionsMax && countConditions(given) <= conditionsMax;
  return outgrowsLimit ? '' : JSON.stringify(condition);
}

/** As core/query/selector.ts counts, which is too large for a page. */
function countConditions(value: unknown, name = ''): number {
  const isLookup = name === '$in' || name === '$nin';
  const inner = isJsonPrimitive(value) ? [] : Object.entries(value as object);
  return inner.reduce(
    (sum, [key, each]) => sum + (isLookup && isJsonPrimitive(each) ? 0 : countConditions(each, key)),
    1,
  );
}

/** A new selector finds the documents of the former one in the replica. @throws Error for one that a view shows, and that it misses */
export async function checkSelectorAgainstReplica(
  { replica, selector, selectors }: DeviceSyncContext,
  views: readonly DeviceDatabaseView[],
  upgraded: (id: string, version: SyncedRevision) => unknown,
): Promise<void> {
  const { entries, facts } = replica.pages;
  if (!selector || entries.size === 0 || String(facts.selectors) === String(selectors)) return;
  const isSynced = compileDeviceSelector(selector);
  const isShown = compileDeviceSelector({ $or: views.map((view) => view.selector) });
  await mapInPageTimeSlices([...entries.values()], (entry) => {
    const { id } = entry;
    const [winner] = deviceEntryLiveLeaves(entry);
    if (!winner || isSynced(storedDocumentOf(id, winner))) return;
    if (isShown(upgraded(id, winner)))
      throw new Error(`"${id}" matches the selector only after its upgrade. Select its stored value too, to sync it.`);
  });
}

/** As in conditions.ts, a negation is carried down to the operators. */
interface WideningContext {
  readonly isInField: boolean;
  readonly moves: readonly DeclaredMove[];
  readonly negated: boolean;
}

interface Widened {
  readonly condition: unknown;
  /** For each field that the given condition reads: the test that lets the documents without it through. */
  readonly tests: readonly object[];
  /** How many tests `condition` has got. */
  readonly added: number;
}

function widen(given: unknown, context: WideningContext): Widened {
  const entries = isJsonObject(given) ? Object.entries(given) : [];
  if (entries.length === 0) return context.isInField ? orMissing({ $eq: given }, context) : unchanged(given);
  const parts = entries.map(([name, argument]) => widenEntry(name, argument, context));
  return parts.length > 1 ? join('$and', parts, given, context) : parts[0]!;
}

function widenEntry(name: string, argument: unknown, context: WideningContext): Widened {
  const given = { [name]: argument };
  // Fields such as `_id` and `_deleted` are not the app's to add.
  if (!context.isInField && name.startsWith('_')) return unchanged(given);
  if (!name.startsWith('$')) {
    const { added, condition, tests } = widen(argument, { ...context, isInField: true });
    const own = { added, condition: { [name]: condition }, tests: tests.map((test) => ({ [name]: test })) };
    const ofOldFields = context.isInField ? [] : testsForOldFields(splitFieldPath(name), context.moves);
    if (ofOldFields.length === 0) return own;
    const all = orMissing(own.condition, context, ofOldFields);
    return { added: own.added + all.added, condition: all.condition, tests: [...own.tests, ...all.tests] };
  }
  if (!['$and', '$or', '$nor', '$not'].includes(name)) return orMissing(given, context);
  const inner = name === '$not' || name === '$nor' ? { ...context, negated: !context.negated } : context;
  if (name === '$not') {
    if (!isJsonObject(argument)) return unchanged(given);
    const widened = widen(argument, inner);
    return { ...widened, condition: { $not: widened.condition } };
  }
  if (!Array.isArray(argument)) return unchanged(given);
  const parts = argument.map((each) => widen(each, inner));
  return join(name, parts, given, context);
}

/** A selector has no `*`. Where the selected path does not tell the name, the object before it stands for the old fields inside. */
function testsForOldFields(selected: readonly string[], moves: readonly DeclaredMove[]): object[] {
  const paths = moves.flatMap((move) => {
    if (!move.to.every((name, at) => name === '*' || name === (selected[at] ?? name))) return [];
    const names = pairsItsWildcards(move) ? selected.filter((_, at) => move.to[at] === '*') : [];
    const from = move.from.map((name) => (name === '*' ? (names.shift() ?? name) : name));
    const known = from.includes('*') ? from.slice(0, from.indexOf('*')) : from;
    return known.length > 0 ? formatFieldPath(known).replace(/^\$/, '\\$') : [];
  });
  return Array.from(new Set(paths), (path) => ({ [path]: { $exists: true } }));
}

/**
 * Where the parts have got too many tests, a coarser condition takes their place, and the view leaves out what it brings too much.
 * It tests each field once. With too many fields it is an empty list, which always holds.
 */
function join(operator: string, parts: readonly Widened[], given: unknown, context: WideningContext): Widened {
  const tests = [...new Map(parts.flatMap((part) => part.tests).map((test) => [JSON.stringify(test), test])).values()];
  const added = parts.reduce((sum, part) => sum + part.added, 0);
  if (added <= addedTestsMax) return { added, condition: { [operator]: parts.map((part) => part.condition) }, tests };
  return tests.length > addedTestsMax ? { added: 0, condition: { $and: [] }, tests } : orMissing(given, context, tests);
}

function orMissing(given: unknown, { negated }: WideningContext, tests: readonly object[] = [{ $exists: false }]) {
  const missing = negated ? tests.map((test) => ({ $not: test })) : tests;
  return { added: tests.length, condition: { [negated ? '$and' : '$or']: [given, ...missing] }, tests };
}

function unchanged(condition: unknown): Widened {
  return { added: 0, condition, tests: [] };
}
