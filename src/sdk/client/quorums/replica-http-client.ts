/**
 * The HTTP requests to one replica of a leaderless database, for the quorum reads and writes that a client coordinates
 * (`connectReplicas`). With `coordinator=client` the replica answers for itself alone, and does not pass writes on.
 */

import type { RevisionPath } from '../../../core/document/document.ts';
import { generationOf, parseRevision, type RevisionId } from '../../../core/document/graph/revision.ts';
import { wasMadeUnderFieldRules } from '../../../core/document/merge/field-rule-flags.ts';
import type { RevisionWithPath } from '../../../core/leaderless/replica-leaves.ts';
import { hasHttpStatus, isDefinitelyNotWritten, RequestError } from '../client-errors.ts';
import type { HttpRequestOptions, JsonHttpClient } from '../requests/json-http-client.ts';
import { clientDatabaseUrlPath, documentUrlPath } from '../requests/url-paths.ts';

export interface DocumentToWrite {
  readonly _id: string;
  readonly _rev?: string;
  readonly _deleted?: boolean;
}

/** The key of a revision's tallies. They travel beside the document, and its JSON leaves a symbol out. */
const originKey = Symbol('origin');

/** One revision with its history, in the form that CouchDB's replicators use. */
export interface DocumentWithRevisionPath {
  readonly _id: string;
  readonly _rev: string;
  readonly _deleted?: boolean;
  readonly _revisions: RevisionPath;
  /** The time at which the revision was made, as a replica reported it. */
  readonly _stamp?: object;
  readonly _attachments?: object;
  readonly [originKey]?: object | undefined;
}

/** A leaf, and the replica that reported it. */
export interface ReplicaLeafDocument extends RevisionWithPath {
  readonly document: DocumentWithRevisionPath;
  readonly from: string;
}

/** All leaves of a document, tombstones included. `grave` has the tombstones of one that the replica has forgotten. */
export interface ReplicaLeavesResponse {
  readonly held: readonly ReplicaLeafDocument[];
  readonly grave: readonly RevisionId[];
}

/** A row of the answer to `open_revs=all`, in the form for coordinating clients. */
interface LeafRow {
  readonly ok?: DocumentWithRevisionPath;
  readonly grave?: readonly string[];
}

interface Written {
  readonly rev: RevisionId;
  readonly stamp?: object;
}

/** A row of `_bulk_docs`; it has an error when the document was refused. */
interface FailedRow {
  readonly error?: string;
  readonly reason?: string;
}

/**
 * The outcome of an edit on one replica.
 *
 * - `made`: the replica has stored it, as this revision.
 * - `superseded`: the edit names a base that is no longer a leaf there, or the document exists and the edit names
 *   none.
 * - `lacks_base`: the replica does not know the base.
 * - `refused`: the edit definitely did not happen there.
 * - `unknown`: the edit may have happened there.
 */
export type ReplicaEditResponse =
  | { readonly kind: 'made'; readonly by: string; readonly revision: RevisionId; readonly stamp: object | undefined }
  | {
      readonly kind: 'superseded' | 'lacks_base' | 'refused' | 'unknown';
      readonly by: string;
      readonly error: unknown;
    };

export interface ReplicaHttpClientOptions {
  readonly name: string;
  readonly requests: JsonHttpClient;
  readonly database: string;
  /** A request that takes longer counts as failed. */
  readonly timeoutMs: number;
}

export class ReplicaHttpClient {
  readonly name: string;
  readonly #requests: JsonHttpClient;
  readonly #path: string;
  readonly #timeoutMs: number;

  constructor({ name, requests, database, timeoutMs }: ReplicaHttpClientOptions) {
    this.name = name;
    this.#requests = requests;
    this.#path = clientDatabaseUrlPath(database);
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Makes a revision of the edit. Every replica that has the edit's base makes the same revision of it.
   * @param key tells the edit from an equal one, in a database with `fields`
   */
  async edit(document: DocumentToWrite, key: string): Promise<ReplicaEditResponse> {
    const by = this.name;
    try {
      const request = { query: { write_key: key }, body: document };
      const { rev, stamp } = await this.#json<Written>('PUT', documentUrlPath(document._id), request);
      return { kind: 'made', by, revision: rev, stamp };
    } catch (error) {
      if (!hasHttpStatus(error, 409)) return { kind: isDefinitelyNotWritten(error) ? 'refused' : 'unknown', by, error };
      return { kind: await this.#whyConflict(document), by, error };
    }
  }

  /** Joins a revision that another replica made. */
  async insert(document: DocumentWithRevisionPath): Promise<void> {
    await this.#json('PUT', documentUrlPath(document._id), { query: { new_edits: false }, body: document });
  }

  /**
   * Joins several revisions at once, in that order, so that no reader sees some without the others. If they are too
   * long for one request, they are sent one by one.
   */
  async insertTogether(documents: readonly DocumentWithRevisionPath[]): Promise<void> {
    const origins = documents.map((document) => document[originKey] ?? null);
    const hasOrigins = origins.some((origin) => origin !== null);
    if (documents.length === 1 && !hasOrigins) return this.insert(documents[0]!);
    const body = { new_edits: false, docs: documents, ...(hasOrigins && { origins }) };
    const failed = await this.#json<readonly FailedRow[]>('POST', '_bulk_docs', { body }).catch((error: unknown) => {
      if (hasHttpStatus(error, 413)) return undefined;
      throw error;
    });
    if (failed === undefined) for (const document of documents) await this.insert(document);
    const first = failed?.find(({ error }) => error !== undefined);
    if (first?.error === 'forbidden') throw new RequestError(403, first.error, first.reason ?? '', 'unknown');
    if (first !== undefined) throw new Error(`${this.name} refused a revision: ${first.error}: ${first.reason}`);
  }

  /** One revision with its history and the contents of its attachments. */
  async revision(id: string, revision: string): Promise<DocumentWithRevisionPath> {
    const query = { rev: revision, revs: true, attachments: true };
    const document = await this.#json<DocumentWithRevisionPath>('GET', documentUrlPath(id), { query });
    if (!hasTallies(document)) return document;
    const request = { query: { origins: true }, body: { docs: [{ id, rev: revision }] } };
    const { results } = await this.#json<{ results: { docs: { origin?: object }[] }[] }>('POST', '_bulk_get', request);
    return { ...document, [originKey]: results[0]?.docs[0]?.origin };
  }

  /** The leaves that the replica has of a document; none when it does not know the document. */
  async holding(id: string): Promise<ReplicaLeavesResponse> {
    try {
      const query = { open_revs: 'all', revs: true };
      const rows = await this.#json<readonly LeafRow[]>('GET', documentUrlPath(id), { query });
      return {
        held: rows.flatMap(({ ok }) => (ok === undefined ? [] : [toLeafDocument(ok, this.name)])),
        grave: rows.flatMap(({ grave = [] }) => grave.flatMap((text) => parseRevision(text) ?? [])),
      };
    } catch (error) {
      // Another 404 means that the database is missing, which says nothing about the document.
      if (error instanceof RequestError && error.subcode === 'missing') return { held: [], grave: [] };
      throw error;
    }
  }

  /** The leaves that the replica's node finds in a quorum read of its own. */
  async leavesOfQuorum(id: string, r: number): Promise<readonly string[]> {
    const query = { open_revs: 'all', r, coordinator: undefined };
    const rows = await this.#json<readonly LeafRow[]>('GET', documentUrlPath(id), { query });
    return rows.flatMap(({ ok }) => ok?._rev ?? []);
  }

  /**
   * Makes the replica ask the others which documents they have forgotten, and forget this one too.
   * @throws Error when no other replica reported that it has forgotten the document
   */
  async hearGraves(id: string): Promise<void> {
    const { ok } = await this.#json<{ ok: boolean }>('POST', '_graves', { body: { id } });
    if (!ok) throw new Error(`${this.name} found no replica that has forgotten ${JSON.stringify(id)}.`);
  }

  async #whyConflict({ _id, _rev }: DocumentToWrite): Promise<'superseded' | 'lacks_base'> {
    if (_rev === undefined) return 'superseded';
    // When this fails, nothing says that the base is missing, so the edit counts as superseded.
    const difference = await this.#json<object>('POST', '_revs_diff', { body: { [_id]: [_rev] } }).catch(() => ({}));
    return _id in difference ? 'lacks_base' : 'superseded';
  }

  #json<Answer>(method: string, path: string, { body, query }: HttpRequestOptions): Promise<Answer> {
    const options = { body, query: { coordinator: 'client', ...query }, signal: AbortSignal.timeout(this.#timeoutMs) };
    return this.#requests.json(method, `${this.#path}/${path}`, options);
  }
}

/** Such a revision counts only by its tallies, which `open_revs` does not show. */
export function hasTallies({ _rev }: DocumentWithRevisionPath): boolean {
  return wasMadeUnderFieldRules(_rev as RevisionId) && generationOf(_rev as RevisionId) > 1;
}

function toLeafDocument(document: DocumentWithRevisionPath, from: string): ReplicaLeafDocument {
  const revision = parseRevision(document._rev) as RevisionId;
  return { revision, deleted: document._deleted === true, path: document._revisions, document, from };
}
