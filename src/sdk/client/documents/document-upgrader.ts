/**
 * The option `upgrade` of a client's database, for `DatabaseClient`. A node knows only the stored shape. It takes each difference from
 * that for the writer's edit, and it matches selectors against that. So a write stores only the program's own changes:
 *
 *     stored {name: milk}   ─►   read {title: milk, aisle: none}   ─►   put {…, done: true}   ─►   stored {name: milk, done: true}
 *
 * The law: a document reads back as it would if the program had stored it whole.
 *
 * Where a change needs a part of the upgrade, or concerns a moved field, the write says so (upgrade-claims.ts).
 */

import { formatFieldPath, splitFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import { documentRuleScope, ruleScopeAtPath } from '../../../core/document/merge/field-rules.ts';
import { invalidCallError } from '../client-errors.ts';
import type { CouchQuery } from '../live/live-query.ts';
import type { Call, Settings } from '../types/client-types.ts';
import { differingNames, isSameValue } from './document-differences.ts';
import type { DatabaseNameAndCallExecutor } from './document-lists.ts';
import { requireMoveRules } from './move-rules.ts';
import { findMovedFields } from './moved-fields.ts';
import { claimOf, isWithinLimits, type UpgradeClaim, type WriteShapes } from './upgrade-claims.ts';
import { definitionOf, runUpgrade, unstableUpgradeError } from './upgrade-function.ts';

type Upgrade = (document: never) => unknown;

/** The JSON to store for a document, and what the node has to know of it. */
export interface StoredWrite {
  readonly text: string;
  readonly claim?: UpgradeClaim | undefined;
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
    const reason = this.#whyUnstable([...selectedFieldsOf(selector), ...sorted]);
    if (reason) this.#refuse(reason);
  }

  /** A patch of a moved field would stay hidden behind the old name. @throws RequestError 400 `not_upgraded` */
  checkPatchedPaths(paths: readonly string[]): void {
    const reason = this.#whyUnstable(paths);
    if (reason) throw invalidCallError(reason, 'not_upgraded');
  }

  #whyUnstable(paths: readonly string[]): string | undefined {
    const names = paths.map((path) => splitFieldPath(path)[0]!);
    const name = names.find((each) => each[0] !== '_' && !this.#stableFields?.includes(each));
    return (
      name && `A node sees "${name}" as it is stored. If \`upgrade\` never changes it, name it in \`stableFields\`.`
    );
  }

  /** A released program may hand a device's options to the client. It has neither `app` nor `stableFields`, and its calls must go on. */
  #refuse(reason: string): void {
    if (this.#stableFields || this.#target.calls.options.app) throw invalidCallError(reason, 'not_upgraded');
    if (!this.#hasWarned) console.warn(`Tercet, database "${this.#target.database}": ${reason}`);
    this.#hasWarned = true;
  }

  /**
   * Reads the revisions that these writes replace. A write that has no such revision stays as it is.
   * Each promise may reject with RequestError 400 `not_upgraded`.
   */
  async storedWritesOf(texts: readonly string[], left: () => Call): Promise<Promise<StoredWrite>[]> {
    const documents = texts.map((text) => this.#target.calls.parse<JsonObject>(text));
    const bases = await this.#readBases(
      documents.filter((each) => isUpgradable(each) && each._rev),
      left,
    );
    return documents.map(async (next, at) => {
      const text = texts[at]!;
      // A node may choose the id.
      if (!isJsonObject(next) || !isUpgradable({ _id: 'new', ...next })) return { text };
      const base = bases.get(revisionKeyOf(next));
      if (base === undefined) return { text, claim: this.claimOfWhole(next) };
      const seen = this.#upgradedCopyOf(base);
      const form = isSameValue(base, seen) ? next : this.#storedFormOf(base, seen, next);
      await this.#refuseMovedCounts([...changedCountPaths([base, seen, next, form])], left);
      const claim = this.#claimOf(base, [base, seen, next, form]);
      return { text: form === next ? text : this.#target.calls.stringify(form), claim };
    });
  }

  /** For a write whose every field is the program's. */
  claimOfWhole(document: JsonObject): UpgradeClaim | undefined {
    return this.#claimOf(document, [{}, {}, document, document]);
  }

  /** @throws RequestError 400 `not_upgraded` */
  #claimOf(probed: JsonObject, shapes: WriteShapes): UpgradeClaim | undefined {
    const definition = definitionOf(this.#target.calls.options.app, this.#target.database);
    const options = { copy: (each: JsonObject) => this.#copyOf(each), fields: definition?.fields };
    const moved = findMovedFields(probed, this.#upgrade as never, options);
    if (definition?.upgrade === this.#upgrade) requireMoveRules(moved, definition);
    const claim = claimOf(moved, shapes);
    if (claim === undefined || isWithinLimits(claim)) return claim;
    this.#refuse(
      `\`upgrade\` changes more fields of "${probed._id}" than a client can tell a node, so a concurrent edit could be lost.`,
    );
    return undefined;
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

  #storedFormOf(base: JsonObject, seen: JsonObject, next: JsonObject): JsonObject {
    const wanted = this.#upgradedCopyOf(next);
    if (!isSameValue(seen, this.#upgradedCopyOf(seen))) throw unstableUpgradeError(base._id);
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

function isUpgradable(document: unknown): document is JsonObject {
  return isJsonObject(document) && !document._deleted && /^[^_]/.test(String(document._id ?? ''));
}

function revisionKeyOf({ _id, _rev }: JsonObject): string {
  return `${_rev} ${_id}`;
}

type Shapes = [stored: unknown, seen: unknown, next: unknown];

function fieldsOf<Each extends readonly unknown[]>(shapes: Each, name: string): Each {
  return shapes.map((shape) => ownFieldIfJsonObject(shape, name)) as unknown as Each;
}

/** `stored` with the changes from `seen` to `next`. */
function withChanges(...shapes: Shapes): unknown {
  const [stored = {}, seen, next] = shapes;
  if (!isJsonObject(stored) || !isJsonObject(seen) || !isJsonObject(next)) return next;
  const changed = differingNames(seen, next).map((name) => [name, withChanges(...fieldsOf(shapes, name))]);
  return { ...stored, ...Object.fromEntries(changed) };
}

/** The values that both the upgrade and the program have changed, or that the write converts. A default of nothing moves no count. */
function* changedCountPaths(shapes: readonly unknown[]): Generator<readonly string[]> {
  const [stored, seen, next, form] = shapes;
  if (isSameValue(stored, seen) || (isSameValue(seen, next) && (stored === undefined || isSameValue(stored, form))))
    return;
  if (isJsonObject(seen)) {
    for (const name of Object.keys(seen))
      for (const path of changedCountPaths(fieldsOf(shapes, name))) yield [name, ...path];
  } else if (seen !== undefined && (stored !== undefined || !(seen === 0 || isSameValue(seen, [])))) yield [];
}

function selectedFieldsOf(selector: unknown): string[] {
  if (Array.isArray(selector)) return selector.flatMap(selectedFieldsOf);
  return Object.entries(isJsonObject(selector) ? selector : {}).flatMap(([name, inner]) =>
    /^\$(and|or|nor|not)$/.test(name) ? selectedFieldsOf(inner) : name,
  );
}
