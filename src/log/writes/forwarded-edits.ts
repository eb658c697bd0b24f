/**
 * Takes the edits of a client from a follower to the leader. The follower reads the request, and the leader decides.
 *
 *   client ──► follower: who asks, what does it say? ──► leader: may they, is it a leaf? ──► the log
 *                  └────────────── status, headers ◄── revision or conflict, receipt ◄──────────┘
 *
 * Edits go over the stream between the nodes. Edits of one moment and one author travel in one frame, and their bodies are parsed
 * once. The leader still judges each edit by itself. An edit that would have to wait for another write of its document is sent
 * again alone, so that the others do not wait with it. Only single edits without attachments go this way. HTTP takes every other
 * request to the leader as a whole (http/exchange/forwarder.ts).
 *
 * 1. `not_leader` says that the leader did not begin. HTTP may then take the whole request to it, or to the next leader.
 * 2. The outcome of an edit that was sent and not answered is unknown. That is so even if another node led for a moment only.
 */

import type { Database } from '../../database/database.ts';
import type { Databases } from '../../database/databases.ts';
import type { AckSettings, Author, DocumentEdit, EditOutcome } from '../../database/model.ts';
import type { WriteOptions, WriteReceipt } from '../../database/writing/writes.ts';
import { assert, failure, TercetError } from '../../errors/errors.ts';
import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import { GarbageError } from '../../peers/peer-frames.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { Moment } from '../../runtime/moment.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { DatabaseRef } from '../catalog/commands.ts';
import {
  decodeAnswers,
  decodeEdits,
  type EditAnswer,
  type EditRequest,
  encodeAnswers,
  encodeEdits,
  encodeRefusal,
} from './edit-codec.ts';
import { DocumentBusy } from './gathered-edits.ts';

/** How long a leader that was replaced may still take to answer, unless it was found gone. */
const GRACE_MS = 1_000;
/** After the time for its acknowledgement, an edit may wait this long for earlier writes of its document. */
const ANSWER_SLACK_MS = 70_000;
/** A frame is sent when it has this many edits, or bytes of bodies. */
const FRAME_EDITS = 256;
const FRAME_BYTES = 1_000_000;

export interface ForwardedEditsContext {
  readonly clock: Clock;
  readonly databases: () => Databases;
  readonly request: (peer: string, bytes: Uint8Array, timeoutMs: number) => Promise<Uint8Array>;
  /** The name of the leader, if known. */
  readonly leader: () => string | undefined;
  /** @throws TercetError `not_leader` */
  readonly requireLeading: () => void;
  readonly onLeaderChange: (listener: () => void) => () => void;
  readonly onDefect: (error: unknown) => void;
  /** Returns the author of the edits. @throws TercetError `unauthorized`, `forbidden` */
  readonly requireWriter: (onBehalfOf: string, database: Database) => Author;
}

export interface EditsToForward {
  readonly name: string;
  readonly reference: DatabaseRef;
  readonly settings: AckSettings;
  readonly edits: readonly DocumentEdit[];
}

/** An edit that waits until its frame is sent. */
interface Gathered {
  readonly edit: DocumentEdit;
  readonly onReceipt: WriteOptions['onReceipt'];
  readonly resolve: (outcomes: EditOutcome[]) => void;
  readonly reject: (cause: unknown) => void;
}

/** The properties that all edits of a frame share. */
interface Frame extends Omit<EditRequest, 'edits'> {
  readonly leader: string;
  readonly timeoutMs: number;
}

export class ForwardedEdits {
  readonly #context: ForwardedEditsContext;
  /** Functions that give an edit up, with the name of the leader that has the edit. */
  readonly #waiting = new Map<(error: TercetError) => void, string>();
  readonly #moment = new Moment<Frame, Gathered>({
    itemsMax: FRAME_EDITS,
    bytesMax: FRAME_BYTES,
    send: (frame, gathered) => void this.#send(frame, gathered),
  });
  readonly #stop: () => void;
  #cancel: () => void = () => {};
  /** The leader that was found gone, until a leader is known again. */
  #gone: string | undefined;

  constructor(context: ForwardedEditsContext) {
    this.#context = context;
    this.#stop = context.onLeaderChange(() => this.#leaderChanged());
  }

  peerGone(peer: string): void {
    if (peer === this.#context.leader()) this.#gone = peer;
  }

  close(): void {
    this.#stop();
    this.#cancel();
  }

  /**
   * Lets the leader make one edit.
   * @throws TercetError the error of the leader; `not_leader`, `write_outcome_unknown`
   */
  async forward(
    { edits, name, reference, settings }: EditsToForward,
    { ack, onBehalfOf, onReceipt }: WriteOptions,
  ): Promise<EditOutcome[]> {
    const leader = this.#context.leader();
    const [edit] = edits;
    const isPlain = edit !== undefined && edits.length === 1 && isPlainEdit(edit);
    const isBounded = (ack?.onTimeout ?? settings.onTimeout) !== 'block';
    if (leader === undefined || onBehalfOf === undefined || !isPlain || !isBounded)
      throw failure('not_leader', 'Only the leader takes this write, as a whole; it did not happen.');
    const timeoutMs = (ack?.timeoutMs ?? settings.timeoutMs) + ANSWER_SLACK_MS;
    const wish = ack === undefined ? '' : JSON.stringify(ack);
    const alike = `${reference} ${timeoutMs} ${leader} ${onBehalfOf} ${wish}`;
    const frame = { leader, reference, name, onBehalfOf, ack, timeoutMs };
    return new Promise((resolve, reject) => {
      this.#moment.add(alike, frame, { edit, onReceipt, resolve, reject }, edit.body.length);
    });
  }

  async #send(frame: Frame, gathered: readonly Gathered[]): Promise<void> {
    const { ack, leader, name, onBehalfOf, reference, timeoutMs } = frame;
    const edits = gathered.map(({ edit }) => edit);
    try {
      // The leader was replaced after the edits were gathered. If they were sent to it now, nothing would give them up.
      if (this.#context.leader() !== leader) throw notSent(leader);
      const bytes = await this.#ask(leader, encodeEdits({ reference, name, onBehalfOf, ack, edits }), timeoutMs);
      const answers = answersIn(bytes, edits, leader);
      for (const [place, one] of gathered.entries()) {
        const answer = answers[place]!;
        if (answer.kind === 'busy') void this.#send(frame, [one]);
        else if (answer.kind === 'refused') one.reject(answer.error);
        else {
          if (answer.receipt !== undefined) one.onReceipt?.(answer.receipt);
          one.resolve([answer.outcome]);
        }
      }
    } catch (cause) {
      for (const { reject } of gathered) reject(cause);
    }
  }

  /** Makes the edits of a follower. Called on the leader. */
  async serve(bytes: Uint8Array): Promise<Uint8Array> {
    const { requireLeading, requireWriter } = this.#context;
    const { ack, edits, name, onBehalfOf, reference } = requestIn(bytes);
    try {
      requireLeading();
      const database = this.#databaseOf(name, reference);
      const author = requireWriter(onBehalfOf, database);
      // Edits of one frame may not wait for a document, because the others would wait with them. An edit that comes alone may.
      const options: WriteOptions = { ack, mayNotWait: edits.length > 1 ? true : undefined };
      const answers = await Promise.all(
        // With the spread in front, V8 would give each of these objects a hidden class of its own.
        edits.map((edit) => this.#answerOf(database, { author, ...edit }, options)),
      );
      const notBegun = answers.find(isNotBegun);
      // If no edit was begun, the follower may try the whole frame elsewhere.
      if (notBegun !== undefined && answers.every(isNotBegun)) throw notBegun.error;
      return encodeAnswers(answers);
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      if (error.code === 'not_leader') throw new PeerRefusal(error.reason, { cause: error });
      return encodeRefusal(error);
    }
  }

  async #answerOf(database: Database, edit: DocumentEdit, { ack, mayNotWait }: WriteOptions): Promise<EditAnswer> {
    let receipt: WriteReceipt | undefined;
    const onReceipt = (told: WriteReceipt): void => {
      receipt = told;
    };
    try {
      const [outcome] = await database.edit([edit], { ack, mayNotWait, onReceipt });
      assert(outcome !== undefined, 'an edit has an outcome');
      return { kind: 'done', outcome, receipt };
    } catch (error) {
      if (error instanceof DocumentBusy) return { kind: 'busy' };
      if (error instanceof TercetError) return { kind: 'refused', error };
      // A defect in one edit does not concern the others.
      this.#context.onDefect(error);
      return { kind: 'refused', error: failure('write_outcome_unknown', 'The leader met a defect.') };
    }
  }

  #databaseOf(name: string, reference: number): Database {
    const databases = this.#context.databases();
    if (!databases.has(name) || databases.replication(name).reference !== reference)
      throw new PeerRefusal('this node does not have that database');
    return databases.get(name);
  }

  #ask(leader: string, bytes: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      this.#waiting.set(reject, leader);
      this.#context
        .request(leader, bytes, timeoutMs)
        .then(resolve, (error: unknown) => reject(requestFailure(leader, error)))
        .finally(() => this.#waiting.delete(reject));
    });
  }

  /** Gives up edits that a former leader has not answered. A leader that is paused or cut off does not close its connections. */
  #leaderChanged(): void {
    const isLed = this.#context.leader() !== undefined;
    const graceMs = isLed && this.#gone !== undefined ? 0 : GRACE_MS;
    if (isLed) this.#gone = undefined;
    if (this.#waiting.size === 0) return;
    this.#cancel();
    this.#cancel = this.#context.clock.after(graceMs, () => {
      const leads = this.#context.leader();
      for (const [giveUp, leader] of this.#waiting) if (leader !== leads) giveUp(unanswered(leader));
    });
  }
}

/**
 * Design documents need more rights than a writer has. Contents of attachments are logged before the write that names them. A frame
 * has no place for the sides of a conflict.
 */
function isPlainEdit({ attachments, id, sides }: DocumentEdit): boolean {
  return attachments.length === 0 && sides === undefined && !id.startsWith('_');
}

function requestIn(bytes: Uint8Array): EditRequest {
  try {
    return decodeEdits(bytes);
  } catch (error) {
    if (error instanceof GarbageError) throw new PeerRefusal(error.message, { cause: error });
    throw error;
  }
}

function isNotBegun(answer: EditAnswer): answer is Extract<EditAnswer, { kind: 'refused' }> {
  return answer.kind === 'refused' && answer.error.code === 'not_leader';
}

function answersIn(bytes: Uint8Array, edits: readonly DocumentEdit[], leader: string): readonly EditAnswer[] {
  try {
    return decodeAnswers(bytes, edits);
  } catch (error) {
    throw error instanceof GarbageError ? unanswered(leader) : error;
  }
}

function requestFailure(leader: string, error: unknown): unknown {
  if (!(error instanceof PeerRequestError)) return error;
  return error.delivery === 'unknown'
    ? unanswered(leader)
    : failure('not_leader', `${leader} did not take it (${error.kind}); the write did not happen.`);
}

function notSent(leader: string): TercetError {
  return failure('not_leader', `${leader} does not lead any more; the write did not happen.`);
}

function unanswered(leader: string): TercetError {
  return failure('write_outcome_unknown', `${leader} did not answer; the write may or may not have happened.`);
}
