/** Sends one `POST /_backup/changes` for point-capturer.ts, verifies the answer, and hands its pieces to the store. */

import { createHash } from 'node:crypto';
import {
  type BackupChangesEntry,
  type BackupChangesHeader,
  type BackupChangesRequest,
  backupChangesHeartbeatMs,
} from '../../../storage/database/backup/changes-protocol.ts';
import { NodeAdminRequestError, type RunningNodeClient } from '../../admin/running-node-client.ts';
import { type BackupMissingData, splitBackupLines } from '../format/lines.ts';
import type { CapturedPiece, CaptureOptions } from './pieces.ts';

/** A frozen node closes no connection, and is noticed only by its missing heartbeats. */
const silenceMsMax = 6 * backupChangesHeartbeatMs;

export type DatabaseElsewhere = Extract<BackupChangesEntry, { readonly elsewhere: string }>;

export interface ChangesAnswer<Stored> {
  readonly header: BackupChangesHeader;
  readonly pieces: CapturedPiece<Stored>[];
  readonly deleted: string[];
  readonly elsewhere: DatabaseElsewhere[];
  readonly lacks: BackupMissingData[];
}

export interface ChangesCall<Stored> extends Pick<CaptureOptions<Stored>, 'signal' | 'storePiece'> {
  /** The member that has to answer. Undefined: the one that the request reaches. */
  readonly member: string | undefined;
  /** The cluster to which it has to belong, if that is known. */
  readonly cluster: string | undefined;
  readonly request: BackupChangesRequest;
}

/** @throws NodeAdminRequestError when the node fails, and the errors of `storePiece` and of the signal */
export async function fetchChangesAnswer<Stored>(
  entry: RunningNodeClient,
  call: ChangesCall<Stored>,
): Promise<ChangesAnswer<Stored>> {
  const lines = verifiedLinesOf(entry, call);
  try {
    const header = parseLine<BackupChangesHeader>(entry, (await lines.next()).value ?? '');
    if (call.cluster !== undefined && header.cluster !== call.cluster)
      throw new NodeAdminRequestError(`${entry.url} belongs to another cluster.`);
    const answer: ChangesAnswer<Stored> = { header, pieces: [], deleted: [], elsewhere: [], lacks: [] };
    for await (const text of lines) {
      const line = parseLine<BackupChangesEntry>(entry, text);
      if ('piece' in line) {
        const { extent, piece: database } = line;
        const end: PieceEnd = {};
        const stored = await call.storePiece({ database, extent, lines: linesOfPiece(lines, end) });
        if (end.position === undefined) throw end.failure ?? damagedAnswerError(entry);
        answer.pieces.push({
          database,
          extent,
          position: parseLine<{ position: string }>(entry, end.position).position,
          stored,
        });
        for (const lacks of end.lacks ?? []) answer.lacks.push(parseLine(entry, lacks));
      } else if ('deleted' in line) answer.deleted.push(line.deleted);
      else if ('elsewhere' in line) answer.elsewhere.push(line);
      else answer.lacks.push(line);
    }
    return answer;
  } finally {
    await lines.return(undefined);
  }
}

/** The lines with which a piece has ended, or the reason why it has not. */
interface PieceEnd {
  position?: string;
  lacks?: string[];
  failure?: unknown;
}

/** The store ends a broken piece like any other, so a node's failure is kept from it. */
async function* linesOfPiece(lines: AsyncIterator<string>, end: PieceEnd): AsyncGenerator<string> {
  try {
    for (let next = await lines.next(); next.done !== true; next = await lines.next()) {
      const text = next.value;
      if (text.startsWith('{"position":')) {
        end.position = text;
        return;
      }
      if (text.startsWith('{"lacks":')) {
        end.lacks ??= [];
        end.lacks.push(text);
      }
      yield text;
    }
  } catch (error) {
    end.failure = error;
  }
}

/** The lines before the last one, which has their checksum. */
async function* verifiedLinesOf(entry: RunningNodeClient, call: ChangesCall<unknown>): AsyncGenerator<string, void> {
  const digest = createHash('sha256');
  let count = 0;
  for await (const bytes of splitBackupLines(bodyOf(entry, call))) {
    const text = bytes.toString().trimEnd();
    if (text === '') continue;
    if (count === 0 && !text.startsWith('{"tercet_changes":1,')) throw damagedAnswerError(entry);
    if (text.startsWith('{"end":')) {
      if (text !== JSON.stringify({ end: count, sha256: digest.digest('hex') })) throw damagedAnswerError(entry);
      return;
    }
    digest.update(bytes);
    count += 1;
    yield text;
  }
  throw new NodeAdminRequestError(`${entry.url} broke off.`);
}

async function* bodyOf(
  entry: RunningNodeClient,
  { member, request, signal }: ChangesCall<unknown>,
): AsyncGenerator<Uint8Array> {
  const ending = new AbortController();
  const endWithSignal = () => ending.abort(signal?.reason);
  // The time in which the store takes a piece does not count.
  const unlessSilent = <Result>(waiting: Promise<Result>) => {
    const silent = () => ending.abort(new NodeAdminRequestError(`${entry.url} does not answer.`));
    const timer = setTimeout(silent, silenceMsMax);
    return waiting.finally(() => clearTimeout(timer));
  };
  signal?.throwIfAborted();
  signal?.addEventListener('abort', endWithSignal);
  try {
    const options = { query: { node: member }, body: request, signal: ending.signal };
    const reader = (await unlessSilent(entry.send('POST', '/_backup/changes', options))).body!.getReader();
    for (let next = await unlessSilent(reader.read()); !next.done; next = await unlessSilent(reader.read()))
      yield next.value;
  } catch (error) {
    ending.signal.throwIfAborted();
    if (error instanceof TypeError) throw new NodeAdminRequestError(`${entry.url} broke off: ${error.message}.`);
    if (!(error instanceof NodeAdminRequestError) || error.answer?.subcode !== 'missing') throw error;
    throw new NodeAdminRequestError(
      `${member ?? entry.url} runs a release without continuous backups, or is asked through such a node: upgrade the nodes first.`,
    );
  } finally {
    signal?.removeEventListener('abort', endWithSignal);
    ending.abort();
  }
}

function parseLine<Value>(entry: RunningNodeClient, text: string): Value {
  try {
    return JSON.parse(text) as Value;
  } catch {
    throw damagedAnswerError(entry);
  }
}

function damagedAnswerError({ url }: RunningNodeClient): NodeAdminRequestError {
  return new NodeAdminRequestError(`The answer of ${url} is not as a node of this release writes it.`);
}
