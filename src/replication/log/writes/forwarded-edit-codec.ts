/**
 * The wire format of document edits that a Raft follower forwards to the leader, and of the responses, for DocumentEditForwarder.
 *
 *   request   u48 database │ name │ on whose behalf │ u8 ack │ u8 followers (0: none, 255: majority) │
 *             u8 on timeout │ f64 milliseconds (-1: none) │ u16 count │
 *             edits: id │ base (empty: none) │ idempotency key (empty: none) │ u8 kind │ u32 length │ body
 *   answer    u8 1 │ u16 receipts │ receipts: u8 met │ policy │ u48 term │ u48 index │ f64 elapsed ms │ u8 names │ names │
 *             u16 count │ answers: u8 0, code, reason (failed) or u8 1, revision (written), u16 index of its receipt │
 *                         u8 2, code, reason (refused: it has no outcome) or u8 3 (busy: not begun)
 *             u8 0 │ code │ reason                          the whole was refused
 *
 * The length of a text stands before its UTF-8 bytes. A key may end with a space and the revision that the edit follows.
 */

import { parseRevision, type RevisionId } from '../../../core/document/graph/revision.ts';
import { failure, isErrorCode, type TercetError } from '../../../core/errors/errors.ts';
import type { DocumentEdit, EditOutcome } from '../../../storage/database/model.ts';
import type { RequestedAckSettings, SingleLeaderAckReceipt } from '../../../storage/database/writing/write-path.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import type { DatabaseRaftRef } from '../catalog/raft-commands.ts';

export interface ForwardedEditsRequest {
  readonly reference: DatabaseRaftRef;
  readonly name: string;
  readonly onBehalfOf: string;
  readonly ack: RequestedAckSettings | undefined;
  /** Edits without contents of attachments. */
  readonly edits: readonly DocumentEdit[];
}

/**
 * The answer to one edit. `refused`: the leader threw this error, so there is no outcome. `busy`: the leader did not begin the
 * edit. It would have had to wait for another write of its document, and the other edits of its frame would have waited with it.
 */
export type ForwardedEditResponse =
  | {
      readonly kind: 'done';
      readonly outcome: EditOutcome;
      /** Edits that were logged together share one receipt. */
      readonly receipt: SingleLeaderAckReceipt | undefined;
    }
  | { readonly kind: 'refused'; readonly error: TercetError }
  | { readonly kind: 'busy' };

const policies: readonly RequestedAckSettings['policy'][] = [undefined, 'async', 'semi-sync', 'sync'];
const timeouts: readonly RequestedAckSettings['onTimeout'][] = [undefined, 'block', 'degrade', 'fail'];
/** Values in the place of a number of followers, which is 1 to 100. */
const noFollowers = 0;
const majorityOfFollowers = 255;
const bytesPerUnit = 3;
const fixedBytes = 128;
/** A leader of 0.5.0 takes any kind but a deletion for an ordinary edit. */
const editKinds = { ordinary: 0, deletion: 1, outsideApp: 2 } as const;
const responseKinds = { failed: 0, written: 1, refused: 2, busy: 3 } as const;
/** Stands for an answer without a receipt. */
const noReceipt = 0xffff;

export function encodeForwardedEdits({ reference, name, onBehalfOf, ack, edits }: ForwardedEditsRequest): Uint8Array {
  const { followers = noFollowers, onTimeout, policy, timeoutMs = -1 }: Partial<RequestedAckSettings> = ack ?? {};
  let bytesMax = fixedBytes + bytesPerUnit * (name.length + onBehalfOf.length);
  for (const { id, body, follows = '' } of edits)
    bytesMax += fixedBytes + bytesPerUnit * (id.length + follows.length) + body.length;
  const writer = new ByteWriter(bytesMax).u48(reference).utf8(name).utf8(onBehalfOf);
  writer.u8(policies.indexOf(policy)).u8(followers === 'majority' ? majorityOfFollowers : followers);
  writer.u8(timeouts.indexOf(onTimeout)).f64(timeoutMs).u16(edits.length);
  for (const { id, base, idempotencyKey = '', follows, deleted, isOutsideApp, body } of edits) {
    const kind = isOutsideApp ? editKinds.outsideApp : editKinds.ordinary;
    writer
      .utf8(id)
      .utf8(base ?? '')
      .utf8(follows === undefined ? idempotencyKey : `${idempotencyKey} ${follows}`)
      .u8(deleted ? editKinds.deletion : kind)
      .u32(body.length)
      .bytes(body);
  }
  return writer.written();
}

/** @throws MalformedMessageError */
export function decodeForwardedEdits(bytes: Uint8Array): ForwardedEditsRequest {
  const reader = new ByteReader(bytes);
  const [reference, name, onBehalfOf] = [reader.u48(), reader.utf8(), reader.utf8()];
  const [policy, followers] = [policies[reader.u8()], followersIn(reader.u8())];
  const [onTimeout, timeoutMs] = [timeouts[reader.u8()], reader.f64()];
  const isAckRequested = policy !== undefined || followers !== undefined || onTimeout !== undefined || timeoutMs >= 0;
  const ack = { policy, followers, onTimeout, timeoutMs: timeoutMs < 0 ? undefined : timeoutMs };
  const edits: DocumentEdit[] = [];
  for (let left = reader.u16(); left > 0; left -= 1) edits.push(readEdit(reader));
  reader.end();
  return { reference, name, onBehalfOf, ack: isAckRequested ? ack : undefined, edits };
}

function readEdit(reader: ByteReader): DocumentEdit {
  const [id, baseText, key, kind] = [reader.utf8(), reader.utf8(), reader.utf8(), reader.u8()];
  const [deleted, isOutsideApp] = [kind === editKinds.deletion, kind === editKinds.outsideApp || undefined];
  const body = reader.bytes(reader.u32());
  const base = baseText === '' ? undefined : revisionIn(baseText);
  const [idempotencyKey, follows] = key.split(' ');
  const edit = { id, base, deleted, isOutsideApp, body, attachments: [], idempotencyKey: idempotencyKey || undefined };
  return follows === undefined ? edit : { ...edit, follows: revisionIn(follows) };
}

export function encodeForwardedEditResponses(responses: readonly ForwardedEditResponse[]): Uint8Array {
  const receipts: SingleLeaderAckReceipt[] = [];
  let bytesMax = fixedBytes;
  for (const response of responses) {
    bytesMax += fixedBytes + bytesPerUnit * textOf(response).length;
    const receipt = response.kind === 'done' ? response.receipt : undefined;
    if (receipt === undefined || receipts.includes(receipt)) continue;
    receipts.push(receipt);
    const units = receipt.durableOn.reduce((sum, { length }) => sum + length, receipt.policy.length);
    bytesMax += fixedBytes + bytesPerUnit * (units + receipt.durableOn.length);
  }
  const writer = new ByteWriter(bytesMax).u8(1).u16(receipts.length);
  for (const receipt of receipts) writeReceipt(writer, receipt);
  writer.u16(responses.length);
  for (const response of responses) writeResponse(writer, response, receipts);
  return writer.written();
}

function textOf(response: ForwardedEditResponse): string {
  if (response.kind === 'busy') return '';
  if (response.kind === 'refused') return response.error.reason;
  return response.outcome.kind === 'written' ? response.outcome.revision : response.outcome.error.reason;
}

function writeReceipt(writer: ByteWriter, receipt: SingleLeaderAckReceipt): void {
  const { met, policy, term, index, elapsedMs, durableOn } = receipt;
  writer
    .u8(met ? 1 : 0)
    .utf8(policy)
    .u48(term)
    .u48(index)
    .f64(elapsedMs)
    .u8(durableOn.length);
  for (const name of durableOn) writer.utf8(name);
}

function writeResponse(
  writer: ByteWriter,
  response: ForwardedEditResponse,
  receipts: readonly SingleLeaderAckReceipt[],
): void {
  if (response.kind === 'busy') writer.u8(responseKinds.busy);
  else if (response.kind === 'refused') writeError(writer.u8(responseKinds.refused), response.error);
  else if (response.outcome.kind === 'failed') writeError(writer.u8(responseKinds.failed), response.outcome.error);
  else {
    const receiptIndex = response.receipt === undefined ? noReceipt : receipts.indexOf(response.receipt);
    writer.u8(responseKinds.written).utf8(response.outcome.revision).u16(receiptIndex);
  }
}

export function encodeForwardedEditsRefusal(error: TercetError): Uint8Array {
  return writeError(new ByteWriter(2 * fixedBytes + bytesPerUnit * error.reason.length).u8(0), error).written();
}

/**
 * @param edits the edits that were sent
 * @throws TercetError if the leader refused all of them; MalformedMessageError
 */
export function decodeForwardedEditResponses(
  bytes: Uint8Array,
  edits: readonly DocumentEdit[],
): ForwardedEditResponse[] {
  const reader = new ByteReader(bytes);
  if (reader.u8() === 0) throw readError(reader);
  const receipts: SingleLeaderAckReceipt[] = [];
  for (let left = reader.u16(); left > 0; left -= 1) receipts.push(readReceipt(reader));
  if (reader.u16() !== edits.length) throw new MalformedMessageError('an answer to other edits');
  const responses = edits.map(({ id }) => readResponse(reader, id, receipts));
  reader.end();
  return responses;
}

function readResponse(
  reader: ByteReader,
  id: string,
  receipts: readonly SingleLeaderAckReceipt[],
): ForwardedEditResponse {
  const kind = reader.u8();
  if (kind === responseKinds.written) {
    const outcome = { kind: 'written', id, revision: revisionIn(reader.utf8()) } as const;
    const receiptIndex = reader.u16();
    const receipt = receipts[receiptIndex];
    if (receipt === undefined && receiptIndex !== noReceipt)
      throw new MalformedMessageError('a receipt that is missing');
    return { kind: 'done', outcome, receipt };
  }
  if (kind === responseKinds.busy) return { kind: 'busy' };
  const error = readError(reader);
  if (kind === responseKinds.refused) return { kind: 'refused', error };
  return { kind: 'done', outcome: { kind: 'failed', id, error }, receipt: undefined };
}

function readReceipt(reader: ByteReader): SingleLeaderAckReceipt {
  const [met, policy, term] = [reader.u8() === 1, reader.utf8(), reader.u48()];
  const [index, elapsedMs] = [reader.u48(), reader.f64()];
  const durableOn = reader.utf8s(reader.u8());
  return { met, policy, term, index, elapsedMs, durableOn };
}

function writeError(writer: ByteWriter, { code, reason }: TercetError): ByteWriter {
  return writer.utf8(code).utf8(reason);
}

/** A later release may have error codes that this one does not know. The outcome of the write is then unknown. */
function readError(reader: ByteReader): TercetError {
  const [code, reason] = [reader.utf8(), reader.utf8()];
  return failure(isErrorCode(code) ? code : 'write_outcome_unknown', reason);
}

function followersIn(byte: number): RequestedAckSettings['followers'] {
  if (byte === noFollowers) return undefined;
  return byte === majorityOfFollowers ? 'majority' : byte;
}

function revisionIn(text: string): RevisionId {
  const revision = parseRevision(text);
  if (revision === undefined) throw new MalformedMessageError('a text that is no revision');
  return revision;
}
