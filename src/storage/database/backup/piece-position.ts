/** The position of a database after a piece of a continuous backup. Nodes write and compare it, and the command stores it as text. */

import { escape as escapeField, unescape as unescapeField } from 'node:querystring';

export interface PiecePosition {
  readonly node: string;
  /** How far that node had applied the cluster's log. Null for a database that only this node has. */
  readonly applied: number | null;
  /** The token of the changes feed. */
  readonly sequence: string;
  /** A digest of everything whose change needs a whole piece. */
  readonly epoch: string;
  /** A digest of the counts that rise when tombstones are forgotten, or revisions are amended. */
  readonly unlisted: string;
  /** A digest of the line with the settings and rights, and of the gaps. */
  readonly settings: string;
  /** A digest of the local documents. When they were not all read, it equals that of no replica. */
  readonly locals: string;
  /** A digest of the damaged keys, if the pieces lack their values. Otherwise it is empty. */
  readonly damage: string;
  /** A content in the bucket, if the pieces refer to any. Otherwise it is empty. */
  readonly bucketBlob: string;
}

const textFields = ['node', 'sequence', 'epoch', 'unlisted', 'settings', 'locals', 'damage', 'bucketBlob'] as const;
const format = '1';

export function formatPiecePosition(position: PiecePosition): string {
  return [format, position.applied ?? '', ...textFields.map((field) => escapeField(position[field]))].join(' ');
}

/** Undefined for no position, and for one in another format. Its database then goes whole. */
export function parsePiecePosition(text: string | undefined): PiecePosition | undefined {
  const [version, applied = '', ...rest] = text?.split(' ') ?? [];
  if (version !== format || rest.length !== textFields.length || !/^\d*$/.test(applied)) return undefined;
  const texts = Object.fromEntries(textFields.map((field, at) => [field, unescapeField(rest[at]!)]));
  return {
    ...(texts as Record<(typeof textFields)[number], string>),
    applied: applied === '' ? null : Number(applied),
  };
}
