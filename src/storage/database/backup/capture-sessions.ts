/**
 * Remembers the positions of each command that makes points, and which databases have had a commit since its last request.
 * So `POST /_backup/changes` neither receives nor visits an idle database. A session is only a cache: a command whose cursor
 * is unknown sends all its positions again, and the node compares them all.
 *
 * 1. A database that is not due has not changed since the node last answered for it.
 * 2. A position that the command sends makes its database due. So the command can ask again for anything that it did not store.
 * 3. The unlisted ids of a database count only while the command has the position that the node gave or confirmed last.
 */

import type { Databases } from '../databases.ts';
import { isNoteOfBackupCommands } from './backed-up-locals.ts';
import type { CaptureScope, PositionUpdate } from './changes-protocol.ts';

/** Each session may have a position for every database. */
const sessionsMax = 4;
/** Beyond this number in one session, databases are compared as after a restart. */
const unlistedIdsMax = 20_000;
const noIds: ReadonlySet<string> = new Set();

export interface DueDatabase {
  readonly name: string;
  readonly position: string | undefined;
  /** The ids that have changed without a row in the changes feed since the position. Undefined: they are unknown. */
  readonly unlistedIds: ReadonlySet<string> | undefined;
}

export class CaptureSession {
  readonly scope: CaptureScope;
  readonly #positions = new Map<string, string>();
  readonly #due = new Set<string>();
  readonly #unlistedIds = new Map<string, Set<string>>();
  /** The databases whose unlisted ids are unknown. */
  readonly #untracked = new Set<string>();
  readonly #stops: readonly (() => void)[];
  #unlistedCount = 0;

  constructor(databases: Pick<Databases, 'follow' | 'onCommit'>, scope: CaptureScope) {
    this.scope = scope;
    this.#stops = [
      databases.follow((name) => this.#isInScope(name) && this.#loseTrack(name)),
      databases.onCommit((name, unlistedIds) => this.#isInScope(name) && this.#recordCommit(name, unlistedIds)),
    ];
  }

  get dueNames(): readonly string[] {
    return [...this.#due];
  }

  update(positions: readonly PositionUpdate[]): void {
    for (const [name, position] of positions) {
      const isKnown = position === this.#positions.get(name);
      if (position === null) this.forget(name);
      else this.#positions.set(name, position);
      if (isKnown) this.#due.add(name);
      else if (this.#isInScope(name)) this.#loseTrack(name);
    }
  }

  makeDue(name: string): void {
    if (this.#isInScope(name)) this.#due.add(name);
  }

  /** Must be called in the tick of the event loop in which the snapshot is taken. */
  takeDue(): readonly DueDatabase[] {
    const due = [...this.#due].sort().map((name) => ({
      name,
      position: this.#positions.get(name),
      unlistedIds: this.#untracked.delete(name) ? undefined : (this.#unlistedIds.get(name) ?? noIds),
    }));
    this.#due.clear();
    this.#unlistedIds.clear();
    this.#unlistedCount = 0;
    return due;
  }

  /** The node has sent a piece that ends at this position. */
  advance(name: string, position: string): void {
    this.#positions.set(name, position);
  }

  /** The node has sent nothing of a due database, so the ids that it has taken are lost. */
  skip(name: string): void {
    this.#untracked.add(name);
  }

  forget(name: string): void {
    this.#positions.delete(name);
    if (this.scope === 'all') return;
    this.#due.delete(name);
    this.#untracked.delete(name);
  }

  close(): void {
    for (const stop of this.#stops) stop();
  }

  #isInScope(name: string): boolean {
    return this.scope === 'all' || this.#positions.has(name);
  }

  #loseTrack(name: string): void {
    this.#due.add(name);
    this.#untracked.add(name);
  }

  #recordCommit(name: string, unlistedIds: ReadonlySet<string> = noIds): void {
    this.#due.add(name);
    for (const id of unlistedIds) {
      const known = this.#unlistedIds.get(name) ?? new Set();
      if (known.has(id) || isNoteOfBackupCommands(name, id)) continue;
      if (this.#unlistedCount === unlistedIdsMax) return void this.#untracked.add(name);
      this.#unlistedIds.set(name, known.add(id));
      this.#unlistedCount += 1;
    }
  }
}

/** The sessions of one node between their requests. */
export class IdleCaptureSessions {
  /** By cursor, the oldest first. */
  readonly #sessions = new Map<string, CaptureSession>();

  /** A cursor counts once, so a repeated request cannot miss what the first one was given. The caller keeps or closes the session. */
  take(cursor: string): CaptureSession | undefined {
    const session = this.#sessions.get(cursor);
    this.#sessions.delete(cursor);
    return session;
  }

  keep(cursor: string, session: CaptureSession): void {
    this.#sessions.set(cursor, session);
    const [oldest] = this.#sessions.keys();
    if (this.#sessions.size > sessionsMax) this.take(oldest!)?.close();
  }
}
