/** Reads the lines that follow the header of a database in a backup. A restore and `--verify` read them here, and so fail alike. */

import type { BackupLine } from './lines.ts';

export interface BackupAttachmentMetadata {
  readonly name: string;
  readonly content_type: string;
  readonly revpos: number;
  readonly digest: string;
  readonly length: number;
  /** Only in points: the content that stands in place of `data` lines. */
  readonly bucket?: { readonly name: string };
  /** Only in a point that is being restored: the SHA-256 of a content that the cluster has found in its own bucket. */
  readonly blob?: string;
  /** Only in a point that is being restored: why the content cannot be read. It has no `data` lines. */
  readonly lost?: string;
}

/** The bytes of an attachment that follow its leaf in `data` lines. */
export function dataLengthOfAttachment({ bucket, length, lost }: BackupAttachmentMetadata): number {
  return bucket === undefined && lost === undefined ? length : 0;
}

/** The line before a leaf. */
export interface BackupLeafMetadata {
  readonly attachments: readonly BackupAttachmentMetadata[];
  /** The author and the time of the leaf, and its part in merges. Only nodes read it. */
  readonly origin?: object | undefined;
}

export interface BackupLeafDocument {
  readonly id: string;
  readonly revision: string;
  readonly deleted: boolean;
  /** The revisions from this one back to the oldest known. */
  readonly path: readonly string[];
  /** `{"_id":…,"_rev":…,"_revisions":…` and the body. It stays text, so that numbers stay as they were written. */
  readonly text: string;
  /** The body cannot be read, and `text` ends before it. */
  readonly lacksBody?: true;
}

export type BackupLineContent =
  | {
      readonly kind: 'attachments';
      readonly metadata: BackupLeafMetadata;
      readonly purges: readonly object[] | undefined;
    }
  | { readonly kind: 'doc'; readonly leaf: BackupLeafDocument }
  | { readonly kind: 'data'; readonly bytes: Buffer }
  | { readonly kind: 'local'; readonly id: string; readonly text: string }
  | { readonly kind: 'unreadable'; readonly localId: string | undefined }
  | { readonly kind: 'other' };

/** The fields that a node writes before the body of a leaf. The group is the id as JSON. */
export const backupLeafFieldsPattern =
  /^\{"_id":("(?:[^"\\]|\\.)*"),"_rev":"[^"]*"(?:,"_deleted":true)?,"_revisions":\{"start":\d+,"ids":\[[^\]]*\]\}/;
const idAtStart = /^\{"(?:(?:doc|local)":\{"_id|removed)":("(?:[^"\\]|\\.)*")/;

/** Of a damaged line, it gives the part that can be read. The parser's own message would quote the document. */
export function readBackupLineContent(line: BackupLine): BackupLineContent {
  try {
    return parseSoundLine(line);
  } catch {
    return parseDamagedLine(line);
  }
}

function parseSoundLine({ kind, text }: BackupLine): BackupLineContent {
  switch (kind) {
    case 'attachments': {
      const { purges, ...metadata } = JSON.parse(text) as BackupLeafMetadata & { readonly purges?: readonly object[] };
      return { kind, metadata, purges };
    }
    case 'doc':
      return { kind, leaf: parseLeaf(text.slice('{"doc":'.length, -1)) };
    case 'data':
      return { kind, bytes: Buffer.from((JSON.parse(text) as { readonly data: string }).data, 'base64') };
    case 'local': {
      const document = text.slice('{"local":'.length, -1);
      return { kind, id: (JSON.parse(document) as { readonly _id: string })._id, text: document };
    }
    default:
      return { kind: 'other' };
  }
}

function parseDamagedLine({ kind, text }: BackupLine): BackupLineContent {
  // The digest of the attachment shows that these bytes are missing.
  if (kind === 'data') return { kind, bytes: Buffer.alloc(0) };
  try {
    if (kind !== 'doc') return { kind: 'unreadable', localId: JSON.parse(quotedIdOfBackupLine(text) ?? '') };
    const fields = backupLeafFieldsPattern.exec(text.slice('{"doc":'.length))?.[0] ?? '';
    return { kind, leaf: { ...parseLeaf(`${fields}}`), lacksBody: true } };
  } catch {
    return { kind: 'unreadable', localId: undefined };
  }
}

/** The id of a line's document as JSON, also when the body is damaged. Undefined: the line is about no document. */
export function quotedIdOfBackupLine(text: string): string | undefined {
  return idAtStart.exec(text)?.[1];
}

function parseLeaf(text: string): BackupLeafDocument {
  const { _deleted, _id, _rev, _revisions } = JSON.parse(text) as {
    readonly _id: string;
    readonly _rev: string;
    readonly _deleted?: boolean;
    readonly _revisions: { readonly start: number; readonly ids: readonly string[] };
  };
  const path = _revisions.ids.map((digest, back) => `${_revisions.start - back}-${digest}`);
  return { id: _id, revision: _rev, deleted: _deleted === true, path, text };
}
