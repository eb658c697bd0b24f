/** Reads the lines that follow the header of a database in a backup. A restore and `--verify` read them here, and so fail alike. */

import type { BackupLine } from './lines.ts';

export interface BackupAttachmentMetadata {
  readonly name: string;
  readonly content_type: string;
  readonly revpos: number;
  readonly digest: string;
  readonly length: number;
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
  | { readonly kind: 'other' };

type LineText = { readonly kind: BackupLine['kind'] | undefined; readonly text: string };

const idAtStart = /^\{"(?:(?:doc|local)":\{"_id|removed)":("(?:[^"\\]|\\.)*")/;

/** Throws for a line that {@link describeUnreadableLine} describes. */
export function readBackupLineContent({ kind, text }: LineText): BackupLineContent {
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

/**
 * Names the place of a line that a restore cannot read; undefined for a sound one. The checksums of a backup do not show such a
 * line, if the node had the damage already.
 */
export function describeUnreadableLine(line: LineText, database: string): string | undefined {
  try {
    readBackupLineContent(line);
    return undefined;
  } catch {
    // The parser's own message would quote the document.
    const id = quotedIdOfBackupLine(line.text);
    return `${id === undefined ? 'A line' : `The document ${id}`} of ${database} cannot be read`;
  }
}

/** The id of a line's document as JSON, also when the body is damaged. Undefined: the line is about no document. */
export function quotedIdOfBackupLine(text: string): string | undefined {
  return idAtStart.exec(text)?.[1];
}

/** Whether a restore of chosen documents passes over this line without reading it. */
export function isLineOfOtherDocument({ text }: LineText, ids: ReadonlySet<string> | undefined): boolean {
  if (ids === undefined) return false;
  const id = quotedIdOfBackupLine(text);
  return id !== undefined && !ids.has(JSON.parse(id));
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
