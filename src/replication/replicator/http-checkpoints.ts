/**
 * Keeps a replication's checkpoint in a `_local` document of a remote database, for `HttpReplicationEndpoint`.
 *
 * CouchDB's local documents have no conflicts. So a database that is created again just before a checkpoint arrives takes it, although it
 * lacks the earlier documents. A second local document, the anchor, is written only once, and tells such a database from the old one:
 *
 *     _local/{id}-anchor   { session_id: "5c1e…" }
 *     _local/{id}          { anchor: "5c1e…", … }     counts only beside that anchor
 */

import { limits } from '../../core/config/config.ts';
import { canonicalJson } from '../../core/document/json/canonical-json.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import type { RandomSource } from '../../core/runtime/ports.ts';
import { parseReplicationCheckpoint, type ReplicationCheckpoint } from './core/checkpoint.ts';
import type { ReplicatorHttpClient } from './http-client.ts';
import { checkpointChangedError } from './replication-endpoint.ts';

const anchorIdOf = (id: string) => `${id}-anchor`;

export class HttpCheckpoints {
  readonly #client: ReplicatorHttpClient;
  readonly #displayName: string;
  readonly #random: RandomSource;
  /** The local documents as they were last read or written; undefined when there is none. */
  readonly #known = new Map<string, JsonObject | undefined>();
  /** A server that forgets all local documents must still take the first checkpoint, or nothing would ever be copied. */
  #hasWritten = false;

  constructor(client: ReplicatorHttpClient, displayName: string, random: RandomSource) {
    this.#client = client;
    this.#displayName = displayName;
    this.#random = random;
  }

  async read(id: string, signal: AbortSignal): Promise<ReplicationCheckpoint | undefined> {
    const checkpoint = await this.#get(id, signal);
    const anchor = await this.#get(anchorIdOf(id), signal);
    this.#known.set(id, checkpoint).set(anchorIdOf(id), anchor);
    // Checkpoints of 0.5.0 and earlier releases name no anchor.
    const counts = checkpoint?.anchor === undefined || checkpoint.anchor === anchor?.session_id;
    return counts ? parseReplicationCheckpoint(checkpoint) : undefined;
  }

  async write(id: string, checkpoint: ReplicationCheckpoint, signal: AbortSignal): Promise<void> {
    // The anchor comes first, so that the check of the previous checkpoint shows that both are in the same database.
    // It has the fields by which a backup knows a checkpoint, because a restored database must not have it either.
    if (this.#known.get(anchorIdOf(id)) === undefined)
      await this.#put(anchorIdOf(id), { session_id: this.#random.hex(16), source_last_seq: '0' }, signal);
    // The first checkpoint may go on from one that was read under a former id.
    for (const [other, known] of this.#hasWritten ? [] : this.#known)
      if (known?.history !== undefined && other !== id) await this.verify(other, signal);
    await this.verify(id, signal);
    await this.#put(id, { ...checkpoint, anchor: this.#known.get(anchorIdOf(id))?.session_id ?? null }, signal);
    this.#hasWritten = true;
  }

  async verify(id: string, signal: AbortSignal): Promise<void> {
    for (const each of this.#hasWritten ? [id, anchorIdOf(id)] : [id]) {
      const known = this.#known.get(each);
      const found = await this.#get(each, signal);
      const isCurrent = this.#known.get(each) === known;
      if (isCurrent && contentOf(found) !== contentOf(known)) throw checkpointChangedError(this.#displayName);
    }
  }

  async #get(id: string, signal: AbortSignal): Promise<JsonObject | undefined> {
    const response = await this.#client.json({ method: 'GET', path: `/_local/${encodeURIComponent(id)}`, signal });
    if (response.status === 404) return undefined;
    this.#client.requireSuccess(response, 'reading the checkpoint');
    return isJsonObject(response.body) ? response.body : undefined;
  }

  async #put(id: string, fields: object, signal: AbortSignal): Promise<void> {
    const text = JSON.stringify({ _id: `_local/${id}`, _rev: this.#known.get(id)?._rev, ...fields });
    const path = `/_local/${encodeURIComponent(id)}`;
    const response = await this.#client.json({ method: 'PUT', path, body: Buffer.from(text), signal });
    const sent: JsonObject = JSON.parse(text);
    if (response.status === 409) {
      // The request may have been repeated after its answer was lost. It then conflicts with itself.
      const found = await this.#get(id, signal);
      if (contentOf(found) !== contentOf(sent)) throw checkpointChangedError(this.#displayName);
      return void this.#known.set(id, found);
    }
    this.#client.requireSuccess(response, 'writing the checkpoint');
    const revision = isJsonObject(response.body) ? response.body.rev : undefined;
    this.#known.set(id, { ...sent, ...(typeof revision === 'string' && { _rev: revision }) });
  }
}

function contentOf(document: JsonObject | undefined): string | undefined {
  const fields = document && Object.entries(document).filter(([name]) => !name.startsWith('_'));
  return fields && canonicalJson(Object.fromEntries(fields), limits.jsonDepthMax);
}
