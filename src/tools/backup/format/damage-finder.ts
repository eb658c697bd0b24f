/**
 * Finds the damage that the checksums of a backup do not show, because the node had it already: lines that cannot be read, and
 * attachments that differ from their digests. A restore and `--verify` both search here. No content stays in memory.
 *
 * Every release computes a digest itself, from the uncompressed bytes that it stores. So the digest of a sound attachment matches,
 * also when CouchDB or a device has sent another one.
 */

import { createHash, type Hash } from 'node:crypto';
import { type BackupAttachmentMetadata, type BackupLineContent, readBackupLineContent } from './line-contents.ts';
import { type BackupLine, type BackupMissingData, parseBackupLine } from './lines.ts';

export interface BackupDamage {
  readonly database: string;
  /** The number of the line. For an attachment, it is the line of the leaf. */
  readonly line: number;
  /** A sentence without its full stop. */
  readonly description: string;
}

/** A point has no bytes of an attachment in a bucket, so the reader of the bucket compares them. */
export interface BucketDigestCheck {
  /** The name of the content in the bucket. */
  readonly content: string;
  readonly digest: string;
  /** Describes the damage, should the digests differ. */
  readonly description: string;
}

interface OpenLeaf {
  readonly database: string;
  readonly id: string;
  readonly line: number;
  readonly attachments: readonly { readonly metadata: BackupAttachmentMetadata; readonly md5: Hash; bytes: number }[];
  /** The index of the attachment that gets the next bytes. */
  current: number;
}

export function matchesAttachmentDigest(md5: Hash, digest: string): boolean {
  return digest === `md5-${md5.digest('base64')}`;
}

export function describeDamageInFile({ description, line }: BackupDamage): string {
  return `${description}, in line ${line}.`;
}

export class BackupDamageFinder {
  readonly bucketChecks: BucketDigestCheck[] = [];
  readonly #found: (BackupDamage & { readonly isShort?: boolean })[] = [];
  readonly #databasesWithGaps = new Set<string>();
  #attachments: readonly BackupAttachmentMetadata[] = [];
  #leaf: OpenLeaf | undefined;

  addLine(line: BackupLine, database: string): BackupLineContent {
    const content = readBackupLineContent(line);
    if (content.kind === 'data') this.#addBytes(content.bytes);
    else this.#endLeaf();
    if (line.kind === 'lacks') this.#databasesWithGaps.add(parseBackupLine<BackupMissingData>(line).database);
    if (content.kind === 'unreadable') this.#addUnreadable(line, database, content.localId);
    if (content.kind === 'doc') {
      if (content.leaf.lacksBody) this.#addUnreadable(line, database, content.leaf.id);
      else this.#beginLeaf({ database, id: content.leaf.id, line: line.number });
    }
    this.#attachments = content.kind === 'attachments' ? content.metadata.attachments : [];
    return content;
  }

  /** A short leaf is no damage where the backup itself says that it lacks data. */
  end(): readonly BackupDamage[] {
    this.#endLeaf();
    return this.#found.filter(({ database, isShort }) => !(isShort && this.#databasesWithGaps.has(database)));
  }

  #addUnreadable({ number }: BackupLine, database: string, id: string | undefined): void {
    const subject = id === undefined ? 'A line' : `The document ${JSON.stringify(id)}`;
    this.#found.push({ database, line: number, description: `${subject} of ${database} cannot be read` });
  }

  #beginLeaf(place: Pick<OpenLeaf, 'database' | 'id' | 'line'>): void {
    const attachments = [];
    for (const metadata of this.#attachments) {
      const { bucket, digest, lost, name } = metadata;
      if (lost !== undefined) continue;
      if (bucket === undefined) attachments.push({ metadata, md5: createHash('md5'), bytes: 0 });
      else this.bucketChecks.push({ content: bucket.name, digest, description: describeMismatch(place, name) });
    }
    if (attachments.length > 0) this.#leaf = { ...place, attachments, current: 0 };
  }

  /** Cuts the bytes by the lengths of the attachments, as a restore does. */
  #addBytes(bytes: Buffer): void {
    const leaf = this.#leaf;
    for (let at = 0; leaf !== undefined && leaf.current < leaf.attachments.length; leaf.current++) {
      const attachment = leaf.attachments[leaf.current]!;
      const part = bytes.subarray(at, at + attachment.metadata.length - attachment.bytes);
      attachment.md5.update(part);
      attachment.bytes += part.length;
      at += part.length;
      if (attachment.bytes < attachment.metadata.length) return;
    }
  }

  #endLeaf(): void {
    const leaf = this.#leaf;
    if (leaf === undefined) return;
    this.#leaf = undefined;
    const { attachments, database, line } = leaf;
    const isShort = attachments.some(({ bytes, metadata }) => bytes < metadata.length);
    for (const { md5, metadata } of attachments)
      if (!matchesAttachmentDigest(md5, metadata.digest))
        this.#found.push({ database, line, isShort, description: describeMismatch(leaf, metadata.name) });
  }
}

function describeMismatch({ database, id }: Pick<OpenLeaf, 'database' | 'id'>, name: string): string {
  return `The attachment ${JSON.stringify(name)} of the document ${JSON.stringify(id)} of ${database} does not match its digest`;
}
