/**
 * Forwards a client's document edits from a Raft follower to the leader, and serves them there. RaftDatabaseWritePath calls it,
 * through RaftLogSubsystem, on a node that does not lead. The follower reads the request, and the leader decides.
 *
 *   client ──► follower: who asks, what does it say? ──► leader: may they, is it a leaf? ──► the log
 *                  └────────────── status, headers ◄── revision or conflict, receipt ◄──────────┘
 *
 * Edits go over the stream between the nodes. Edits of one author that arrive together travel in one frame, and their bodies are
 * parsed once. The leader still checks each edit by itself. An edit that would have to wait for another write of its document is
 * sent again alone, so that the others do not wait with it. Only single edits without attachments go this way. HTTP takes every
 * other request to the leader as a whole (http/exchange/forwarder.ts).
 *
 * 1. `not_leader` says that the leader did not begin. HTTP may then take the whole request to it, or to the next leader.
 * 2. The outcome of an edit that was sent and not answered is unknown. That is so even if another node led for a moment only.
 */

import { assert, failure, TercetError } from '../../../core/errors/errors.ts';
import { Batcher } from '../../../core/runtime/batcher.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { AckSettings, DocumentEdit, EditOutcome, WriteUserContext } from '../../../storage/database/model.ts';
import type { DatabaseWriteOptions, SingleLeaderAckReceipt } from '../../../storage/database/writing/write-path.ts';
import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { DatabaseRaftRef } from '../catalog/raft-commands.ts';
import { DocumentBusy } from './edit-batcher.ts';
import {
  decodeForwardedEditResponses,
  decodeForwardedEdits,
  encodeForwardedEditResponses,
  encodeForwardedEdits,
  encodeForwardedEditsRefusal,
  type ForwardedEditResponse,
  type ForwardedEditsRequest,
} from './forwarded-edit-codec.ts';

/** How long a leader that was replaced may still take to answer, unless it was found gone. */
const GRACE_MS = 1_000;
/** After the time for its acknowledgement, an edit may wait this long for earlier writes of its document. */
const RESPONSE_SLACK_MS = 70_000;
/** A frame is sent when it has this many edits, or bytes of bodies. */
const FRAME_EDITS = 256;
const FRAME_BYTES = 1_000_000;

export interface DocumentEditForwarderContext {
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
  readonly requireWriter: (onBehalfOf: string, database: Database) => WriteUserContext;
}

export interface EditsToForwardToLeader {
  readonly name: string;
  readonly reference: DatabaseRaftRef;
  readonly settings: AckSettings;
  readonly edits: readonly DocumentEdit[];
}

/** An edit that waits until its frame is sent. */
interface PendingEdit {
  readonly edit: DocumentEdit;
  readonly onReceipt: DatabaseWriteOptions['onReceipt'];
  readonly resolve: (outcomes: EditOutcome[]) => void;
  readonly reject: (cause: unknown) => void;
}

/** The properties that all edits of a frame share. */
interface Frame extends Omit<ForwardedEditsRequest, 'edits'> {
  readonly leader: string;
  readonly timeoutMs: number;
}

export class DocumentEditForwarder {
  readonly #context: DocumentEditForwarderContext;
  /** Functions that give an edit up, with the name of the leader that has the edit. */
  readonly #waiting = new Map<(error: TercetError) => void, string>();
  readonly #batcher = new Batcher<Frame, PendingEdit>({
    itemsMax: FRAME_EDITS,
    bytesMax: FRAME_BYTES,
    send: (frame, batch) => void this.#send(frame, batch),
  });
  readonly #stop: () => void;
  #cancel: () => void = () => {};
  /** The leader that was found gone, until a leader is known again. */
  #gone: string | undefined;

  constructor(context: DocumentEditForwarderContext) {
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

  /** Lets the leader make one edit. @throws TercetError the error of the leader; `not_leader`, `write_outcome_unknown` */
  async forward(
    { edits, name, reference, settings }: EditsToForwardToLeader,
    { ack, onBehalfOf, onReceipt }: DatabaseWriteOptions,
  ): Promise<EditOutcome[]> {
    const leader = this.#context.leader();
    const [edit] = edits;
    const isPlain = edit !== undefined && edits.length === 1 && isPlainEdit(edit);
    const isBounded = (ack?.onTimeout ?? settings.onTimeout) !== 'block';
    if (leader === undefined || onBehalfOf === undefined || !isPlain || !isBounded)
      throw failure('not_leader', 'Only the leader takes this write, as a whole; it did not happen.');
    const timeoutMs = (ack?.timeoutMs ?? settings.timeoutMs) + RESPONSE_SLACK_MS;
    const ackKey = ack === undefined ? '' : JSON.stringify(ack);
    const batchKey = `${reference} ${timeoutMs} ${leader} ${onBehalfOf} ${ackKey}`;
    const frame = { leader, reference, name, onBehalfOf, ack, timeoutMs };
    return new Promise((resolve, reject) => {
      this.#batcher.add(batchKey, frame, { edit, onReceipt, resolve, reject }, edit.body.length);
    });
  }

  async #send(frame: Frame, batch: readonly PendingEdit[]): Promise<void> {
    const { ack, leader, name, onBehalfOf, reference, timeoutMs } = frame;
    const edits = batch.map(({ edit }) => edit);
    try {
      // The leader was replaced after the edits were batched. If they were sent to it now, nothing would give them up.
      if (this.#context.leader() !== leader) throw notSentError(leader);
      const request = encodeForwardedEdits({ reference, name, onBehalfOf, ack, edits });
      const bytes = await this.#request(leader, request, timeoutMs);
      const responses = parseResponses(bytes, edits, leader);
      for (const [index, one] of batch.entries()) {
        const response = responses[index]!;
        if (response.kind === 'busy') void this.#send(frame, [one]);
        else if (response.kind === 'refused') one.reject(response.error);
        else {
          if (response.receipt !== undefined) one.onReceipt?.(response.receipt);
          one.resolve([response.outcome]);
        }
      }
    } catch (cause) {
      for (const { reject } of batch) reject(cause);
    }
  }

  /** Makes the edits of a follower. Called on the leader. */
  async serve(bytes: Uint8Array): Promise<Uint8Array> {
    const { requireLeading, requireWriter } = this.#context;
    const { ack, edits, name, onBehalfOf, reference } = parseRequest(bytes);
    try {
      requireLeading();
      const database = this.#databaseOf(name, reference);
      const author = requireWriter(onBehalfOf, database);
      // Edits of one frame may not wait for a document, because the others would wait with them. An edit that comes alone may.
      const options: DatabaseWriteOptions = { ack, mayNotWait: edits.length > 1 ? true : undefined };
      const responses = await Promise.all(
        // With the spread in front, V8 would give each of these objects a hidden class of its own.
        edits.map((edit) => this.#applyEdit(database, { author, ...edit }, options)),
      );
      const notBegun = responses.find(isNotBegun);
      // If no edit was begun, the follower may try the whole frame elsewhere.
      if (notBegun !== undefined && responses.every(isNotBegun)) throw notBegun.error;
      return encodeForwardedEditResponses(responses);
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      if (error.code === 'not_leader') throw new PeerRequestRefusal(error.reason, { cause: error });
      return encodeForwardedEditsRefusal(error);
    }
  }

  async #applyEdit(
    database: Database,
    edit: DocumentEdit,
    { ack, mayNotWait }: DatabaseWriteOptions,
  ): Promise<ForwardedEditResponse> {
    let receipt: SingleLeaderAckReceipt | undefined;
    const onReceipt = (given: SingleLeaderAckReceipt): void => {
      receipt = given;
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
      throw new PeerRequestRefusal('this node does not have that database');
    return databases.get(name);
  }

  #request(leader: string, bytes: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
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
      for (const [giveUp, leader] of this.#waiting) if (leader !== leads) giveUp(noResponseError(leader));
    });
  }
}

/**
 * Design documents need more rights than a writer has. Contents of attachments are logged before the write that names them. A
 * frame has no field for the sides of a conflict, or for an upgrade.
 */
function isPlainEdit({ attachments, id, sides, upgrade }: DocumentEdit): boolean {
  return attachments.length === 0 && sides === undefined && upgrade === undefined && !id.startsWith('_');
}

function parseRequest(bytes: Uint8Array): ForwardedEditsRequest {
  try {
    return decodeForwardedEdits(bytes);
  } catch (error) {
    if (error instanceof MalformedMessageError) throw new PeerRequestRefusal(error.message, { cause: error });
    throw error;
  }
}

function isNotBegun(response: ForwardedEditResponse): response is Extract<ForwardedEditResponse, { kind: 'refused' }> {
  return response.kind === 'refused' && response.error.code === 'not_leader';
}

function parseResponses(
  bytes: Uint8Array,
  edits: readonly DocumentEdit[],
  leader: string,
): readonly ForwardedEditResponse[] {
  try {
    return decodeForwardedEditResponses(bytes, edits);
  } catch (error) {
    throw error instanceof MalformedMessageError ? noResponseError(leader) : error;
  }
}

function requestFailure(leader: string, error: unknown): unknown {
  if (!(error instanceof PeerRequestError)) return error;
  return error.delivery === 'unknown'
    ? noResponseError(leader)
    : failure('not_leader', `${leader} did not take it (${error.kind}); the write did not happen.`);
}

function notSentError(leader: string): TercetError {
  return failure('not_leader', `${leader} does not lead any more; the write did not happen.`);
}

function noResponseError(leader: string): TercetError {
  return failure('write_outcome_unknown', `${leader} did not answer; the write may or may not have happened.`);
}
