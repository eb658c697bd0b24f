/**
 * Applies the writes in a stretch of a group's log. Consecutive writes of one database become one turn, or several
 * if they cost too much for one. Attachments go to the disk together, before the writes that may name them.
 */

import type { Database } from '../../database/database.ts';
import { putLocal } from '../../database/local-documents.ts';
import type { AttachmentEdit, EditOutcome, ReplicatedRevision } from '../../database/model.ts';
import { type ApplySettings, applyReplicated } from '../../database/writing/apply.ts';
import { changeSettingsInTurn, purgeInTurn } from '../../database/writing/local-writes.ts';
import type { Turn } from '../../database/writing/turn.ts';
import { inTurns, whileRoom } from '../../database/writing/turn-cost.ts';
import type { CommitOptions, Store } from '../../store/store.ts';
import type { LogPosition } from '../group/raft/entry.ts';
import { UnappliableError } from '../group/state-machine.ts';
import type { AppliedLog } from './applied-log.ts';
import type { Command, DatabaseRef, LoggedRevision } from './commands.ts';

type TurnCommand = Extract<Command, { kind: 'write' | 'local' | 'purge' | 'settings' }>;
type BlobCommand = Extract<Command, { kind: 'chunk' | 'blob' }>;
/** A command about what is in a database. */
export type ContentCommand = TurnCommand | BlobCommand;

/** A command with the index of its log entry. */
interface Due {
  readonly index: number;
  readonly command: TurnCommand;
}

/** The most commands, and revisions in them, of one turn. During a longer turn the node would not answer its peers. */
const COMMANDS_PER_TURN = 256;
const REVISIONS_PER_TURN = 2_048;
/**
 * How long a batch waits if no client waits for it. It is then written with the next entries of the log: under load one fsync
 * does for both. A crash loses nothing, because the log still has the entries.
 */
const APPLY_PATIENCE_MS = 10;

/** The store reads the patience when it makes the batch, because a client may have begun to wait by then. */
class ApplyPatience implements CommitOptions {
  readonly #isAwaited: () => boolean;

  constructor(isAwaited: () => boolean) {
    this.#isAwaited = isAwaited;
  }

  get patienceMs(): number {
    return this.#isAwaited() ? 0 : APPLY_PATIENCE_MS;
  }
}

export interface LogTurnsContext {
  readonly store: Pick<Store, 'commit'>;
  readonly log: AppliedLog;
  /** Undefined for a database that was dropped. */
  readonly database: (reference: DatabaseRef) => Database | undefined;
  /**
   * Whether this log carries the content of the database. Such a database knows the last entry that changed it, and skips
   * repeated ones.
   */
  readonly isCounted: (reference: DatabaseRef) => boolean;
}

export class LogTurns {
  readonly #context: LogTurnsContext;
  readonly #waiting = new Map<DatabaseRef, Due[]>();
  readonly #contents: Promise<void>[] = [];

  constructor(context: LogTurnsContext) {
    this.#context = context;
  }

  /** Undefined when there is nothing to wait for: attachments that follow each other then go to the disk together. */
  take(index: number, command: ContentCommand): Promise<void> | undefined {
    // The replica will come whole, with this entry.
    if (command.kind !== 'settings' && this.#context.database(command.database)?.isLacking === true) return undefined;
    if (isOfBlob(command)) {
      const installing = this.#install(command);
      installing.catch(() => undefined); // The error is thrown where `contents` is awaited.
      this.#contents.push(installing);
      return undefined;
    }
    return this.#contents.length === 0
      ? this.#takeWrite(index, command)
      : this.contentsDone().then(() => this.#takeWrite(index, command));
  }

  #takeWrite(index: number, command: TurnCommand): Promise<void> | undefined {
    const due = this.#waiting.get(command.database) ?? [];
    due.push({ index, command });
    this.#waiting.set(command.database, due);
    // New settings count from the next turn on. They have to count for the same writes on every replica, so they end this turn.
    return isFull(due) || command.kind === 'settings' ? this.runOf(command.database) : undefined;
  }

  async contentsDone(): Promise<void> {
    if (this.#contents.length > 0) await Promise.all(this.#contents.splice(0));
  }

  async runOf(reference: DatabaseRef): Promise<void> {
    const due = this.#waiting.get(reference);
    this.#waiting.delete(reference);
    const database = this.#context.database(reference);
    if (due === undefined || database === undefined) return;
    await inTurns(due, (rest) => database.submitPastGate((turn) => this.#applyInTurn(turn, rest, database)));
  }

  async runAll(): Promise<void> {
    for (const reference of [...this.#waiting.keys()]) await this.runOf(reference);
  }

  /**
   * Runs the last turns. The very last one also records how far entries are applied. It runs after the others are durable, so the
   * record never says too much.
   */
  async end(through: LogPosition, isAwaited: () => boolean): Promise<void> {
    await this.contentsDone();
    const last = [...this.#waiting.keys()].at(-1);
    const others = [...this.#waiting.keys()].filter((reference) => reference !== last);
    await Promise.all(others.map((reference) => this.runOf(reference)));
    const due = last === undefined ? [] : (this.#waiting.get(last) ?? []);
    const { database: find, log, store } = this.#context;
    const database = last === undefined ? undefined : find(last);
    const patience = new ApplyPatience(isAwaited);
    if (database === undefined) {
      await store.commit([log.operation(through)], patience);
      return;
    }
    let left = due.length;
    await inTurns(due, async (rest) => {
      const applied = await database.submitPastGate((turn) => {
        const some = this.#applyInTurn(turn, rest, database);
        if (some.length === left) turn.add(log.operation(through));
        return some;
      }, patience);
      left -= applied.length;
      return applied;
    });
  }

  /** Returns the commands that had room. An entry is never split, because the database only records whole entries as applied. */
  #applyInTurn(turn: Turn, due: readonly Due[], database: Database): Due[] {
    return Array.from(whileRoom(turn, due), (one) => {
      const { command, index } = one;
      const isCounted = this.#context.isCounted(command.database);
      if (!isCounted || turn.beginEntry(index)) applyCommand(turn, command, database);
      return one;
    });
  }

  async #install(command: BlobCommand): Promise<void> {
    const blobs = this.#context.database(command.database)?.blobs;
    if (command.kind === 'chunk') await blobs?.installChunk(command.chunkSet, command.index, command.bytes);
    else await blobs?.installRecord(command, command.chunkSet);
  }
}

export function isContent(command: Command): command is ContentCommand {
  return isOfBlob(command) || isOfTurn(command);
}

function isOfBlob(command: Command): command is BlobCommand {
  return command.kind === 'chunk' || command.kind === 'blob';
}

function isOfTurn(command: Command): command is TurnCommand {
  return (
    command.kind === 'write' || command.kind === 'local' || command.kind === 'purge' || command.kind === 'settings'
  );
}

function isFull(due: readonly Due[]): boolean {
  if (due.length >= COMMANDS_PER_TURN) return true;
  let revisions = 0;
  for (const { command } of due) if (command.kind === 'write') revisions += command.revisions.length;
  return revisions >= REVISIONS_PER_TURN;
}

function unappliable(
  { database }: TurnCommand,
  { error, id }: Extract<EditOutcome, { kind: 'failed' }>,
): UnappliableError {
  const what = `document ${JSON.stringify(id)} of database ${database}`;
  return new UnappliableError(
    `The log has a write of ${what} that cannot be applied here: ${error.message} This node takes no further part ` +
      'in the group, because its data differs from that of the others. Start it with an empty data directory.',
    { cause: error },
  );
}

type EverySetting = Record<keyof ApplySettings, unknown>;

function arrivalOf(logged: LoggedRevision): ReplicatedRevision {
  const { body, deleted, id, marks, parents, path, revision, stamp } = logged;
  const attachments = logged.attachments.map(storedAttachment);
  return { id, revision, path, deleted, body, attachments, parents, stamp, marks };
}

function applyCommand(turn: Turn, command: TurnCommand, { inTurn }: Database): void {
  if ('chapter' in command) turn.enterChapter(command.chapter);
  switch (command.kind) {
    case 'write': {
      const usual = inTurn.settings();
      const { forgetsBranches = false, revisionsLimit = usual.revisionsLimit } = command;
      const { digest, mergesText, resolver } = usual;
      const settings = { digest, mergesText, resolver, revisionsLimit, forgetsBranches, isEntry: true };
      for (const revision of command.revisions) {
        const outcome = applyReplicated(turn, arrivalOf(revision), settings satisfies EverySetting);
        if (outcome.kind === 'failed') throw unappliable(command, outcome);
      }
      return;
    }
    case 'local':
      putLocal(turn, inTurn, command);
      return;
    case 'purge':
      purgeInTurn(turn, new Map(command.request), inTurn);
      return;
    case 'settings':
      changeSettingsInTurn(turn, command.change, inTurn);
      return;
  }
}

export function storedAttachment(stub: LoggedRevision['attachments'][number]): AttachmentEdit {
  const { blob, contentType, digest, length, name, revpos } = stub;
  return { kind: 'stored', name, contentType, revpos, blob: { blob, digest, length } };
}
