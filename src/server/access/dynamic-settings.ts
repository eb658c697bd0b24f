/**
 * Stores the configuration that admins change at run time through CouchDB's `_config` API, such as admins and CORS
 * origins. Authentication and the HTTP server read it for every request.
 *
 * They are one local document of `_users`. The group's log takes it to every node, it outlasts a deletion of `_users`,
 * and no replication copies it to another cluster.
 */

import { failure, TercetError } from '../../core/errors/errors.ts';
import type { AuditTrail } from '../../core/runtime/audit-trail.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { ClusterConfigService, ConfigSections } from '../../replication/services/node-services.ts';
import type { Database } from '../../storage/database/database.ts';
import { readSettingsWithoutUsersDb, serverSettingsDocumentId } from '../../storage/database/settings-document.ts';
import type { KeyValueStore } from '../../storage/store/store.ts';

export interface DynamicClusterConfigContext {
  /** The database `_users`; undefined when this node has none. */
  readonly users: () => Database | undefined;
  /** Has the settings while `_users` is deleted. */
  readonly store?: KeyValueStore;
  readonly clock: Clock;
}

interface CachedSettings {
  readonly revision: string | undefined;
  readonly sections: ConfigSections;
}

/** Every request needs the settings, so they are read at most this often. A change at another node lags as long. */
const rereadMs = 100;
/** Enough for this many concurrent writes; Fauxton sends five. */
const attemptsMax = 50;

export class DynamicClusterConfig implements ClusterConfigService {
  readonly #context: DynamicClusterConfigContext;
  readonly #listeners = new Set<() => void>();
  #cached: CachedSettings | undefined;
  #readAt = Number.NEGATIVE_INFINITY;

  constructor(context: DynamicClusterConfigContext) {
    this.#context = context;
  }

  sections(): ConfigSections {
    const now = this.#context.clock.monotonic();
    if (this.#cached === undefined || now - this.#readAt >= rereadMs) {
      this.#readAt = now;
      const before = this.#cached;
      this.#cached = this.#read(before);
      if (this.#cached !== before) for (const listener of this.#listeners) listener();
    }
    return this.#cached.sections;
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** If reading fails, the last known settings count: even the response that reports a failing disk needs them. */
  #read(cached: CachedSettings | undefined): CachedSettings {
    try {
      const { store } = this.#context;
      const users = this.#context.users();
      const stored =
        users === undefined ? store && readSettingsWithoutUsersDb(store) : users.readLocal(serverSettingsDocumentId);
      if (cached !== undefined && cached.revision === stored?.revision) return cached;
      return { revision: stored?.revision, sections: parseConfigSections(stored?.body) };
    } catch (error) {
      if (cached === undefined || !(error instanceof TercetError)) throw error;
      return cached;
    }
  }

  /** Makes the next request read the settings again, without waiting for `rereadMs`. Listeners hear of a change at once. */
  refresh(): void {
    this.#readAt = Number.NEGATIVE_INFINITY;
    if (this.#listeners.size > 0) this.sections();
  }

  async write(values: Parameters<ClusterConfigService['write']>[0], audit?: AuditTrail): Promise<void> {
    const users = this.#context.users();
    if (users === undefined) {
      throw failure(
        'service_unavailable',
        'The database _users, which holds the settings, is not there yet: try again.',
      );
    }
    for (let attempt = 1; ; attempt += 1) {
      const stored = users.readLocal(serverSettingsDocumentId);
      const sections = new Map(parseConfigSections(stored?.body));
      for (const { section, name, value } of values) {
        const changed = new Map(sections.get(section));
        if (value === undefined) changed.delete(name);
        else changed.set(name, value);
        sections.set(section, changed);
      }
      try {
        await users.writeLocal(serverSettingsDocumentId, stored?.revision, formatSections(sections), { audit });
        this.refresh();
        return;
      } catch (error) {
        const isOvertaken = error instanceof TercetError && error.code === 'conflict';
        if (!isOvertaken || attempt === attemptsMax) throw error;
      }
    }
  }
}

export function parseConfigSections(body: Uint8Array | undefined): ConfigSections {
  const value: unknown = body === undefined ? {} : JSON.parse(Buffer.from(body).toString());
  return new Map(
    entriesOf(value).map(([section, values]) => {
      const texts = entriesOf(values).filter((entry): entry is [string, string] => typeof entry[1] === 'string');
      return [section, new Map(texts)];
    }),
  );
}

/** An admin can write this document like any other, so it may hold anything. */
function entriesOf(value: unknown): [string, unknown][] {
  return typeof value === 'object' && value !== null ? Object.entries(value) : [];
}

function formatSections(sections: ConfigSections): Uint8Array {
  const plain = [...sections].map(([section, values]) => [section, Object.fromEntries(values)] as const);
  return Buffer.from(JSON.stringify(Object.fromEntries(plain)));
}
