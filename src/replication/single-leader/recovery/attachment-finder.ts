/**
 * Finds the attachment contents of writes that a deposed leader recovers, for recovered-write-sender.ts. They may be in this
 * node's replica of the database, in the database that it set aside, or in the entries that left the log.
 */

import type { Database } from '../../../storage/database/database.ts';
import type { AttachmentLogCommand } from '../../log/catalog/committed-write-applier.ts';
import { decodeRaftCommand } from '../../log/catalog/raft-commands.ts';
import type { CommittedLogEntry } from '../../log/group/raft-group.ts';

interface LoggedAttachments {
  readonly chunks: Map<string, Extract<AttachmentLogCommand, { kind: 'chunk' }>[]>;
  readonly blobs: Map<string, Extract<AttachmentLogCommand, { kind: 'blob' }>>;
}

export class RecoveredWriteAttachmentFinder {
  readonly #entries: readonly CommittedLogEntry[];
  #logged: LoggedAttachments | undefined;

  constructor(entries: readonly CommittedLogEntry[]) {
    this.#entries = entries;
  }

  /** Yields the chunks of a content and then its record, or nothing if the content is not here. */
  *partsOf(blob: string, databases: readonly Database[]): Iterable<AttachmentLogCommand> {
    const holder = databases.find(({ blobs }) => blobs.willBeNamed(blob));
    if (holder === undefined) {
      yield* this.#fromLog(blob);
      return;
    }
    const { blobs } = holder;
    const { bucket, chunkSet, count, digest, first, length } = blobs.chunksOf(blob);
    for (let index = first; index < count; index += 1)
      yield { kind: 'chunk', database: 0, chunkSet, index, bytes: blobs.chunk(chunkSet, index) };
    yield { kind: 'blob', database: 0, blob, digest, length, chunkSet, ...(bucket && { bucket }) };
  }

  #fromLog(blob: string): readonly AttachmentLogCommand[] {
    this.#logged ??= readContents(this.#entries);
    const record = this.#logged.blobs.get(blob);
    const chunks = (record && this.#logged.chunks.get(record.chunkSet)) ?? [];
    const length = chunks.reduce((sum, { bytes }) => sum + bytes.length, record?.bucket?.length ?? 0);
    return record === undefined || length !== record.length ? [] : [...chunks, record];
  }
}

function readContents(entries: readonly CommittedLogEntry[]): LoggedAttachments {
  const logged: LoggedAttachments = { chunks: new Map(), blobs: new Map() };
  for (const { data } of entries) {
    const command = decodeRaftCommand(data);
    if (command.kind === 'blob') logged.blobs.set(command.blob, command);
    if (command.kind !== 'chunk') continue;
    const chunks = logged.chunks.get(command.chunkSet);
    if (chunks === undefined) logged.chunks.set(command.chunkSet, [command]);
    else chunks.push(command);
  }
  return logged;
}
