/**
 * The option `upgrade` of a client's database, for `DatabaseClient`. A node knows only the stored shape. It takes each difference from
 * that for the writer's edit, and it matches selectors against that. So a write stores only the program's own changes:
 *
 *     stored {name: milk}   ─►   read {title: milk, aisle: none}   ─►   put {…, done: true}   ─►   stored {name: milk, done: true}
 *
 * The law: a document reads back as it would if the program had stored it whole.
 *
 * A write also names the old fields from which the upgrade makes the changed ones. Otherwise an old app's concurrent value would hide its own.
 */

import { formatFieldPath, splitFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import { documentRuleScope, ruleScopeAtPath } from '../../../core/document/merge/field-rules.ts';
import type { MovedField } from '../../../core/document/merge/renamed-fields.ts';
import { invalidCallError } from '../client-errors.ts';
import type { CouchQuery } from '../live/live-query.ts';
import type { Call, Settings } from '../types/client-types.ts';
import { differingNames, isSameValue } from './document-differences.ts';
import type { DatabaseNameAndCallExecutor } from './document-lists.ts';
import { findMovedFields } from './moved-fields.ts';
import { runUpgrade, unstableUpgradeError } from './upgrade-function.ts';

type Upgrade = (document: never) => unknown;

/** What a request sends for its documents. */
export interface StoredWrites {
  /** The JSON to store for each document, or the error for which it cannot be written. */
  readonly texts: readonly PromiseSettledResult<string>[];
  readonly query: { readonly moved_fields?: string };
}

interface StoredWrite {
  readonly text: string;
  /** Undefined for a deletion, a design document and a local one. */
  readonly moved?: readonly MovedField[];
  /** Those of `moved` whose new field the write changes. */
  readonly written?: readonly MovedField[];
}

const rememberedLengthMax = 1_000_000;

/** Deletions, design documents and local documents stay as they are. */
export function applyUpgrade<Document>(document: Document, upgrade: Upgrade | undefined): Document {
  return upgrade && isUpgradable(document) ? (runUpgrade(upgrade as never, document) as Document) : document;
}

export class DocumentUpgrader {
  readonly #target: DatabaseNameAndCallExecutor;
  readonly #upgrade: Upgrade;
  readonly #stableFields: readonly string[] | undefined;
  #hasWarned = false;
  /** The stored JSON of the revisions that were read last. A write that replaces one of them needs no read. */
  readonly #remembered = new Map<string, string>();
  #rememberedLength = 0;

  constructor(target: DatabaseNameAndCallExecutor, upgrade: Upgrade, stableFields?: readonly string[]) {
    this.#target = target;
    this.#upgrade = upgrade;
    this.#stableFields = stableFields;
  }

  upgrade<Document>(stored: Document): Document {
    return applyUpgrade(stored, this.#upgrade);
  }

  /** For a document that the program is likely to write next. */
  upgradeAndRemember<Document>(stored: Document): Document {
    // CouchDB's `open_revs` gives a list.
    if (Array.isArray(stored)) return stored.map((row) => (row.ok ? { ok: this.upgrade(row.ok) } : row)) as Document;
    if (!isUpgradable(stored)) return stored;
    if (this.#rememberedLength > rememberedLengthMax) {
      this.#remembered.clear();
      this.#rememberedLength = 0;
    }
    const text = this.#target.calls.stringify(stored);
    this.#remembered.set(revisionKeyOf(stored), text);
    this.#rememberedLength += text.length;
    return this.upgrade(stored);
  }

  /** @throws RequestError 400 `not_upgraded` */
  checkQuery({ fields, selector, sort = [] }: CouchQuery): void {
    if (fields) this.#refuse('`upgrade` needs whole documents, and a query with `fields` gives parts of stored ones.');
    const sorted = sort.flatMap((each) => (isJsonObject(each) ? Object.keys(each) : each));
    this.checkFields([...selectedFieldsOf(selector), ...sorted]);
  }

  /** For the paths by which a node would judge. @throws RequestError 400 `not_upgraded` */
  checkFields(paths: readonly string[]): void {
    const names = paths.map((path) => splitFieldPath(path)[0]!);
    const name = names.find((each) => each[0] !== '_' && !this.#stableFields?.includes(each));
    if (name === undefined) return;
    this.#refuse(
      `A node sees "${name}" as it is stored. If \`upgrade\` never changes it, name it in \`stableFields\`.`,
    );
  }

  /** A released program may hand a device's options to the client. It has neither `app` nor `stableFields`, and its calls must go on. */
  #refuse(reason: string): void {
    if (this.#stableFields || this.#target.calls.options.app) throw invalidCallError(reason, 'not_upgraded');
    if (!this.#hasWarned) console.warn(`Tercet, database "${this.#target.database}": ${reason}`);
    this.#hasWarned = true;
  }

  /** Reads the revisions that these writes replace. A write that has no such revision stays as it is. */
  async storedWritesOf(texts: readonly string[], left: () => Call): Promise<StoredWrites> {
    const documents = texts.map((text) => this.#target.calls.parse<JsonObject>(text));
    const bases = await this.#readBases(
      documents.filter((each) => isUpgradable(each) && each._rev),
      left,
    );
    const outcomes = await Promise.allSettled(
      documents.map((next, at): StoredWrite | Promise<StoredWrite> => {
        const text = texts[at]!;
        return isUpgradable(next) ? this.#storedWriteOf(bases.get(revisionKeyOf(next)), [next, text], left) : { text };
      }),
    );
    return {
      texts: outcomes.map((each) => (each.status === 'fulfilled' ? { ...each, value: each.value.text } : each)),
      query: queryOf(outcomes.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))),
    };
  }

  /** For a write that stores this document whole. */
  queryOfWhole(document: object): StoredWrites['query'] {
    const moved = this.#movedFieldsOf(document as JsonObject);
    return queryOf([{ moved, written: moved }]);
  }

  async #readBases(documents: readonly JsonObject[], left: () => Call): Promise<ReadonlyMap<string, JsonObject>> {
    const { calls, database } = this.#target;
    const known = documents.flatMap((each) => this.#remembered.get(revisionKeyOf(each)) ?? []);
    const bases = known.map((text) => calls.parse<JsonObject>(text));
    const docs = documents
      .filter((each) => !this.#remembered.has(revisionKeyOf(each)))
      .map(({ _id, _rev }) => ({ id: _id, rev: _rev }));
    type Answer = { results: { docs: { ok?: JsonObject }[] }[] };
    const answer =
      docs.length > 0
        ? await calls.json<Answer>({ ...left(), database, path: '/_bulk_get', body: { docs } })
        : undefined;
    const found = answer?.results.flatMap((result) => result.docs.map(({ ok }) => ok).filter(isUpgradable)) ?? [];
    return new Map([...bases, ...found].map((base) => [revisionKeyOf(base), base]));
  }

  async #storedWriteOf(
    base: JsonObject | undefined,
    [next, text]: readonly [JsonObject, string],
    left: () => Call,
  ): Promise<StoredWrite> {
    const moved = this.#movedFieldsOf(base ?? next);
    if (base === undefined) return { text, moved, written: moved };
    const isCurrent = isSameValue(base, this.#upgradedCopyOf(base));
    const form = isCurrent ? next : await this.#storedFormOf(base, next, left);
    const written = moved.filter(({ to }) => !isSameValue(base[to], form[to]));
    return { text: isCurrent ? text : this.#target.calls.stringify(form), moved, written };
  }

  #movedFieldsOf(document: JsonObject): MovedField[] {
    return findMovedFields(document, this.#upgrade as never, (each) => this.#copyOf(each));
  }

  async #storedFormOf(base: JsonObject, next: JsonObject, left: () => Call): Promise<JsonObject> {
    const [seen, wanted] = [this.#upgradedCopyOf(base), this.#upgradedCopyOf(next)];
    if (!isSameValue(seen, this.#upgradedCopyOf(seen))) throw unstableUpgradeError(base._id);
    await this.#refuseMovedCounts([...changedCountPaths(base, seen, next)], left);
    const errorsOf = (form: JsonObject) => {
      try {
        return differingNames(this.#upgradedCopyOf(form), wanted).length;
      } catch {
        // The upgrade cannot read this mixture of shapes.
        return Infinity;
      }
    };
    let form = withChanges(base, seen, next) as JsonObject;
    // A change may need a part of the upgrade, such as the removal of its field's old name.
    for (const name of differingNames(form, next)) {
      const errors = errorsOf(form);
      if (errors === 0) return form;
      const tried = { ...form, [name]: ownFieldIfJsonObject(next, name) };
      if (errorsOf(tried) < errors) form = tried;
    }
    return errorsOf(form) === 0 ? form : next;
  }

  /** The node would take the whole moved value for the program's addition, and two such writes would count it twice. */
  async #refuseMovedCounts(paths: readonly (readonly string[])[], left: () => Call): Promise<void> {
    if (paths.length === 0) return;
    const { calls, database } = this.#target;
    const { fields } = await calls.json<Settings>({ ...left(), database, path: '/_replication' });
    const scope = documentRuleScope(fields ?? undefined);
    const path = paths.find((each) => /counter|set/.test(ruleScopeAtPath(scope, each).rule));
    if (path === undefined) return;
    const reason = `A client cannot change the counter or set "${formatFieldPath(path)}" while only \`upgrade\` gives its value. Store the new shape first.`;
    throw invalidCallError(reason, 'not_upgraded');
  }

  #upgradedCopyOf(document: JsonObject): JsonObject {
    return this.#copyOf(this.upgrade(this.#copyOf(document)));
  }

  #copyOf(document: unknown): JsonObject {
    const { calls } = this.#target;
    return calls.parse(calls.stringify(document as object));
  }
}

/** @throws the error of the first document that cannot be written */
export function textsOrThrow({ texts }: StoredWrites): string[] {
  return texts.map((text) => {
    if (text.status === 'rejected') throw text.reason;
    return text.value;
  });
}

/** The parameter holds for all documents of a request. So a field counts as renamed only if the upgrade renames it in each of them. */
function queryOf(writes: readonly Omit<StoredWrite, 'text'>[]): StoredWrites['query'] {
  const keyOf = ({ from, to }: MovedField) => JSON.stringify([from, to]);
  const written = new Map(writes.flatMap((write) => write.written ?? []).map((field) => [keyOf(field), field]));
  if (written.size === 0) return {};
  const renamed = writes.flatMap(({ moved }) =>
    moved ? new Set(moved.filter(({ isRename }) => isRename).map(keyOf)) : [],
  );
  const fields = Array.from(written, ([key, { from, to }]) => ({
    from,
    to,
    rename: renamed.every((each) => each.has(key)),
  }));
  return { moved_fields: JSON.stringify(fields) };
}

function isUpgradable(document: unknown): document is JsonObject {
  return isJsonObject(document) && !document._deleted && /^[^_]/.test(String(document._id ?? ''));
}

function revisionKeyOf({ _id, _rev }: JsonObject): string {
  return `${_rev} ${_id}`;
}

type Shapes = [stored: unknown, seen: unknown, next: unknown];

function fieldsOf(shapes: Shapes, name: string): Shapes {
  return shapes.map((shape) => ownFieldIfJsonObject(shape, name)) as Shapes;
}

/** `stored` with the changes from `seen` to `next`. */
function withChanges(...shapes: Shapes): unknown {
  const [stored = {}, seen, next] = shapes;
  if (!isJsonObject(stored) || !isJsonObject(seen) || !isJsonObject(next)) return next;
  const changed = differingNames(seen, next).map((name) => [name, withChanges(...fieldsOf(shapes, name))]);
  return { ...stored, ...Object.fromEntries(changed) };
}

/** The values that both the upgrade and the program have changed. A default of nothing moves no count. */
function* changedCountPaths(...shapes: Shapes): Generator<readonly string[]> {
  const [stored, seen, next] = shapes;
  if (isSameValue(stored, seen) || isSameValue(seen, next)) return;
  if (isJsonObject(seen)) {
    for (const name of Object.keys(seen))
      for (const path of changedCountPaths(...fieldsOf(shapes, name))) yield [name, ...path];
  } else if (seen !== undefined && (stored !== undefined || !(seen === 0 || isSameValue(seen, [])))) yield [];
}

function selectedFieldsOf(selector: unknown): string[] {
  if (Array.isArray(selector)) return selector.flatMap(selectedFieldsOf);
  return Object.entries(isJsonObject(selector) ? selector : {}).flatMap(([name, inner]) =>
    /^\$(and|or|nor|not)$/.test(name) ? selectedFieldsOf(inner) : name,
  );
}
