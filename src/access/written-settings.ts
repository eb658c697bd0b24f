/**
 * Settings that admins write over HTTP, as CouchDB's clients do: admins and their passwords, and the origins of web
 * pages that may use the node.
 *
 * They are one local document of `_users`. The group's log takes it to every node, it outlasts a deletion of `_users`,
 * and no replication copies it to another cluster.
 */

import type { Database } from '../database/database.ts';
import { keptSettings, settingsDocumentId } from '../database/settings-document.ts';
import { failure, TercetError } from '../errors/errors.ts';
import type { Clock } from '../runtime/ports.ts';
import type { AdminSettings, SettingSections } from '../services/services.ts';
import type { Store } from '../store/store.ts';

export interface WrittenSettingsContext {
  /** The database `_users`; undefined when this node has none. */
  readonly users: () => Database | undefined;
  /** Has the settings while `_users` is deleted. */
  readonly store?: Store;
  readonly clock: Clock;
}

interface Known {
  readonly revision: string | undefined;
  readonly sections: SettingSections;
}

/**
 * Every request asks for settings, so they are read at most this often. A change made at another node counts after
 * this time.
 */
const rereadMs = 100;
/** Enough for this many writes at the same moment; Fauxton sends five. */
const attemptsMax = 50;

export class WrittenSettings implements AdminSettings {
  readonly #context: WrittenSettingsContext;
  #known: Known | undefined;
  #readAt = Number.NEGATIVE_INFINITY;

  constructor(context: WrittenSettingsContext) {
    this.#context = context;
  }

  sections(): SettingSections {
    const now = this.#context.clock.monotonic();
    if (this.#known === undefined || now - this.#readAt >= rereadMs) {
      this.#readAt = now;
      this.#known = this.#read(this.#known);
    }
    return this.#known.sections;
  }

  /**
   * Every answer needs the settings, even the answer that reports a failing disk. So the last known settings count
   * when reading fails.
   */
  #read(known: Known | undefined): Known {
    try {
      const { store } = this.#context;
      const users = this.#context.users();
      const stored = users === undefined ? store && keptSettings(store) : users.readLocal(settingsDocumentId);
      if (known !== undefined && known.revision === stored?.revision) return known;
      return { revision: stored?.revision, sections: parseSections(stored?.body) };
    } catch (error) {
      if (known === undefined || !(error instanceof TercetError)) throw error;
      return known;
    }
  }

  /** Makes the next request read the settings again, without waiting for `rereadMs`. */
  refresh(): void {
    this.#readAt = Number.NEGATIVE_INFINITY;
  }

  async write(
    values: readonly {
      readonly section: string;
      readonly name: string;
      readonly value: string | undefined;
    }[],
  ): Promise<void> {
    const users = this.#context.users();
    if (users === undefined) {
      throw failure(
        'service_unavailable',
        'The database _users, which holds the settings, is not there yet: try again.',
      );
    }
    for (let attempt = 1; ; attempt += 1) {
      const stored = users.readLocal(settingsDocumentId);
      const sections = new Map(parseSections(stored?.body));
      for (const { section, name, value } of values) {
        const changed = new Map(sections.get(section));
        if (value === undefined) changed.delete(name);
        else changed.set(name, value);
        sections.set(section, changed);
      }
      try {
        await users.writeLocal(settingsDocumentId, stored?.revision, formatSections(sections));
        this.refresh();
        return;
      } catch (error) {
        const isOvertaken = error instanceof TercetError && error.code === 'conflict';
        if (!isOvertaken || attempt === attemptsMax) throw error;
      }
    }
  }
}

function parseSections(body: Uint8Array | undefined): SettingSections {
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

function formatSections(sections: SettingSections): Uint8Array {
  const plain = [...sections].map(([section, values]) => [section, Object.fromEntries(values)] as const);
  return Buffer.from(JSON.stringify(Object.fromEntries(plain)));
}
