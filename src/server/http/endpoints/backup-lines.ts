/** Writes the lines of a backup into an HTTP response, for `GET /_backup` and for the changes since a point. backup.ts shows the lines. */

import { createHash } from 'node:crypto';
import { renderDocument } from '../../../core/document/document.ts';
import { isLocalDocumentBackedUp } from '../../../storage/database/backup/backed-up-locals.ts';
import type { RemovedFromBackup } from '../../../storage/database/backup/changed-documents.ts';
import type { LocalDocument } from '../../../storage/database/local-documents.ts';
import type { DocumentRevision } from '../../../storage/database/model.ts';
import type { DatabaseSnapshotReader } from '../../../storage/database/reading/snapshot.ts';
import type { StreamedResponse } from '../exchange/streamed-response.ts';
import { type BackupSnapshot, recordLoss } from './backup-snapshots.ts';

/** Bytes of a content in one line, before base64: a multiple of three, so that each line can be decoded by itself. */
const dataBytes = 196_608;

/** The parts of a database to write. */
export interface BackupContent extends Pick<BackupSnapshot, 'purgePages'> {
  readonly documents: AsyncIterable<DocumentRevision | RemovedFromBackup>;
  readonly localDocuments: AsyncIterable<readonly (LocalDocument | RemovedFromBackup)[]>;
  /** Gives the record that stands in place of a content's bytes. Absent: all bytes are written. */
  readonly bucketContentOf?: DatabaseSnapshotReader['bucketContentOf'];
}

/** @param content default: the whole database */
export async function writeBackupDatabase(
  lines: BackupLineWriter,
  { database: { name }, lacks, purgePages, settings, snapshot }: BackupSnapshot,
  content: BackupContent = { purgePages, documents: snapshot.documents, localDocuments: snapshot.localDocuments },
): Promise<void> {
  lines.json(settings);
  try {
    for (const purges of content.purgePages) {
      // Earlier releases refuse a line of a new kind, and take this one for a leaf without attachments.
      lines.json({ attachments: [], purges });
      await lines.flushIfFull();
    }
    for await (const document of content.documents) {
      if ('removed' in document) lines.json(document);
      else
        await writeLeaf(lines, snapshot, document, content).catch((error: unknown) =>
          recordLoss(lacks, `the document ${JSON.stringify(document.id)} of ${name}`)(error),
        );
      await lines.flushIfFull();
    }
    for await (const documents of content.localDocuments) {
      for (const document of documents) {
        if ('removed' in document) lines.json(document);
        else if (isLocalDocumentBackedUp(name, document))
          lines.wrapped('local', Buffer.from(localText(document.id, document.body)));
      }
      await lines.flushIfFull();
    }
  } catch (error) {
    recordLoss(lacks, `the rest of ${name}`)(error);
  }
  for (const what of lacks) lines.json({ lacks: what, database: name });
  await lines.flushIfFull();
}

async function writeLeaf(
  lines: BackupLineWriter,
  snapshot: DatabaseSnapshotReader,
  document: DocumentRevision,
  { bucketContentOf }: BackupContent,
): Promise<void> {
  const attachments = document.attachments.map(({ blob, contentType, digest, length, name, revpos }) => ({
    name,
    content_type: contentType,
    revpos,
    digest,
    length,
    bucket: bucketContentOf?.(blob),
  }));
  const origin = { stamp: document.stamp, parents: document.parents, marks: snapshot.fieldVersionsOf(document) };
  // Earlier releases refuse a line of a new kind, but skip a new field. So they can restore this backup too.
  if (Object.values(origin).some((value) => value !== undefined)) lines.json({ attachments, origin });
  else if (attachments.length > 0) lines.json({ attachments });
  lines.wrapped('doc', renderDocument({ ...document, attachments: [] }));
  for (const [at, { blob }] of document.attachments.entries()) {
    if (attachments[at]!.bucket !== undefined) continue;
    let rest = Buffer.alloc(0);
    for await (const bytes of snapshot.readBlob(blob)) {
      rest = Buffer.concat([rest, bytes]);
      while (rest.length >= dataBytes) {
        lines.json({ data: rest.toString('base64', 0, dataBytes) });
        rest = rest.subarray(dataBytes);
        await lines.flushIfFull();
      }
    }
    if (rest.length > 0) lines.json({ data: rest.toString('base64') });
  }
}

function localText(id: string, body: Uint8Array): string {
  const rest = Buffer.from(body).toString().slice(1);
  return `{"_id":${JSON.stringify(id)}${rest === '}' ? '' : ','}${rest}`;
}

export class BackupLineWriter {
  readonly #stream: StreamedResponse;
  readonly #digest = createHash('sha256');
  #count = 0;

  constructor(stream: StreamedResponse) {
    this.#stream = stream;
  }

  json(value: object): void {
    this.#add(Buffer.from(`${JSON.stringify(value)}\n`));
  }

  /** Adds a line with JSON that is already in bytes. */
  wrapped(name: string, json: Uint8Array): void {
    this.#add(Buffer.concat([Buffer.from(`{"${name}":`), json, Buffer.from('}\n')]));
  }

  end(): void {
    this.json({ end: this.#count, sha256: this.#digest.copy().digest('hex') });
  }

  async flushIfFull(): Promise<void> {
    if (this.#stream.isFull) await this.#stream.flush();
  }

  #add(line: Uint8Array): void {
    this.#digest.update(line);
    this.#count += 1;
    this.#stream.bytes(line);
  }
}
