/**
 * The record of the documents that a replication has passed although its target lacks them. The replicator's core keeps it,
 * and stores it with each checkpoint. The stream between leaders keeps one for each database.
 *
 * A target may refuse one document or a million, and the record must stay small. So it names only the first documents, and
 * counts the others. All of them are in the source's feed after the sequence `since`, where a retry finds them again:
 *
 *     feed:   a  b  photo  c  _design/app  d  e │ checkpoint
 *                 ↑ since                         documents: photo, _design/app
 *
 * A document only moves forward in a feed, so `since` stays true until the record is empty.
 *
 * Left out: when documents are tried again, which is in missing-retries.ts.
 */

import { isJsonObject } from '../../../core/document/json/json-values.ts';

export interface MissingDocument {
  readonly id: string;
  readonly reason: string;
}

export interface MissingDocuments {
  readonly since: string;
  readonly documents: readonly MissingDocument[];
  /** The number of further documents. One that is skipped twice counts twice, until the next retry counts anew. */
  readonly unnamed: number;
}

/** The record in a checkpoint. It has no reasons, because the readers of one end must not read what the other end said. */
export interface StoredMissingDocuments {
  readonly since: string;
  readonly count: number;
  readonly ids?: readonly string[];
}

const namedMax = 100;
/** The length of all named ids together. A checkpoint must pass the proxy that has refused the documents for their size. */
const idCharactersMax = 10_000;
const reasonCharactersMax = 300;

export function countMissingDocuments(missing: MissingDocuments | undefined): number {
  return missing === undefined ? 0 : missing.documents.length + missing.unnamed;
}

/** An empty record, for documents after this sequence. */
export function noMissingDocumentsAfter(since: string): MissingDocuments {
  return { since, documents: [], unnamed: 0 };
}

export function undefinedIfNoneMissing(missing: MissingDocuments): MissingDocuments | undefined {
  return countMissingDocuments(missing) === 0 ? undefined : missing;
}

/** @param compared the ids of documents whose latest changes were just copied. They are missing only if they were `skipped`. */
export function updateMissingDocuments(
  missing: MissingDocuments,
  { compared = [], skipped }: { readonly compared?: readonly string[]; readonly skipped: readonly MissingDocument[] },
): MissingDocuments {
  const named = new Map(missing.documents.map(({ id, reason }) => [id, reason]));
  if (named.size > 0) for (const id of compared) named.delete(id);
  let characters = [...named.keys()].reduce((sum, id) => sum + id.length, 0);
  const unnamed = new Set<string>();
  for (const { id, reason } of skipped) {
    if (named.has(id)) continue;
    if (named.size < namedMax && characters + id.length <= idCharactersMax) {
      named.set(id, reason.slice(0, reasonCharactersMax));
      characters += id.length;
    } else {
      unnamed.add(id);
    }
  }
  const documents = Array.from(named, ([id, reason]) => ({ id, reason }));
  return { since: missing.since, documents, unnamed: missing.unnamed + unnamed.size };
}

/** Whether two records say the same in a checkpoint. */
export function areSameMissingDocuments(
  one: MissingDocuments | undefined,
  other: MissingDocuments | undefined,
): boolean {
  if (one === undefined || other === undefined) return one === other;
  if (one.since !== other.since || one.unnamed !== other.unnamed) return false;
  return (
    one.documents.length === other.documents.length &&
    one.documents.every(({ id }, at) => id === other.documents[at]?.id)
  );
}

export function toStoredMissingDocuments(missing: MissingDocuments | undefined): StoredMissingDocuments | null {
  if (missing === undefined) return null;
  return { since: missing.since, count: countMissingDocuments(missing), ids: missing.documents.map(({ id }) => id) };
}

/** @param known gives the reasons, as far as it has them */
export function fromStoredMissingDocuments(
  { count, ids = [], since }: StoredMissingDocuments,
  known: readonly MissingDocument[] = [],
): MissingDocuments {
  const reasons = new Map(known.map(({ id, reason }) => [id, reason]));
  const skipped = ids.map((id) => ({ id, reason: reasons.get(id) ?? 'an earlier run could not copy it' }));
  return updateMissingDocuments({ since, documents: [], unnamed: count - ids.length }, { skipped });
}

/** Undefined unless the value is a record with at least one document. */
export function parseStoredMissingDocuments(value: unknown): StoredMissingDocuments | undefined {
  if (!isJsonObject(value)) return undefined;
  const { count, ids, since } = value;
  if (typeof since !== 'string' || typeof count !== 'number' || !Number.isSafeInteger(count) || count < 1)
    return undefined;
  const hasIds = Array.isArray(ids) && ids.length <= count && ids.every((id) => typeof id === 'string');
  return hasIds ? { since, count, ids } : { since, count };
}
