/** Reads the sides of a conflict, and settles it. */

import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { diffDocumentFields, type FieldDifference } from '../../src/core/document/merge/field-differences.ts';
import { documentRuleScope, ruleScopeAtPath } from '../../src/core/document/merge/field-rules.ts';
import { documentPath, pathOf } from '../api/paths.ts';
import { ask, request } from '../api/requests.ts';
import { readInfo } from '../databases/infos.ts';
import type { Authored } from '../documents/revision-name.tsx';
import {
  type Address,
  attachmentPath,
  contentOf,
  documentText,
  fileValueOf,
  readStored,
  type Stored,
} from '../documents/stored.ts';
import { applyChanges, equallyChangedTallies, isClash, isTallied } from './proposal.ts';

interface Explanation {
  readonly ancestor?: { readonly rev: string; readonly available: boolean };
  readonly sides: readonly (Authored & { readonly too_long?: true })[];
  readonly side_count?: number;
  readonly merge_refused?: string;
}

export interface Conflict extends Address {
  readonly base: Stored | undefined;
  /** The sides that the page shows, the winner first. */
  readonly sides: readonly (Authored & Stored)[];
  /** Of all sides. */
  readonly revisions: readonly string[];
  readonly differences: readonly (FieldDifference & { readonly isClash: boolean })[];
  /** A counter or a set is among the differences. */
  readonly hasTallies: boolean;
  /** The reason for which a validation function refuses the merge. */
  readonly mergeRefused: string | undefined;
}

/** An explanation leaves out long values, so the differences come from the documents. */
export async function readConflict({ db, id }: Address, signal: AbortSignal): Promise<Conflict> {
  const told = await ask<Explanation>(documentPath(db, id), { query: { explain_conflicts: true } });
  const read = (rev: string) => readStored({ db, id }, rev);
  const [{ replication }, base, ...sides] = await Promise.all([
    readInfo(db, signal),
    told.ancestor?.available ? read(told.ancestor.rev) : undefined,
    ...told.sides.filter((side) => !side.too_long).map(async (side) => ({ ...side, ...(await read(side.rev)) })),
  ]);
  const unnamed = told.side_count === undefined ? [] : sides[0]!.conflicts;
  const scope = documentRuleScope(replication?.fields);
  const [before, contents] = [contentOf(base), sides.map(contentOf)];
  const found = [...diffDocumentFields(before, contents), ...equallyChangedTallies(before, contents, scope)];
  return {
    db,
    id,
    base,
    sides,
    revisions: [...new Set([...told.sides.map(({ rev }) => rev), ...unnamed])],
    differences: found.map((each) => ({ ...each, isClash: isClash(each) })),
    mergeRefused: told.merge_refused,
    hasTallies: found.some(({ path }) => isTallied(ruleScopeAtPath(scope, path))),
  };
}

export function proposalFor({ sides, differences: found }: Conflict) {
  const { _attachments: files, ...body } = applyChanges(contentOf(sides[0]), found);
  return { body: stringifyLosslessJson(body), files: files as Readonly<Record<string, string>> };
}

export type Decision = { readonly keep: string } | { readonly text: string };

/**
 * @param seen the leaves that the person knows. The node refuses when there are others
 * @returns the new revision
 */
export async function resolveConflict(
  conflict: Conflict,
  decision: Decision,
  seen: readonly string[],
): Promise<string> {
  const { db, id } = conflict;
  const body =
    'keep' in decision
      ? { ...decision, sides: seen }
      : `{"sides":${JSON.stringify(seen)},"merged":${documentText({ id, attachments: await mergedFiles(conflict, seen[0]!) }, decision.text)}}`;
  return (await ask<{ rev: string }>(pathOf(db, '_conflicts', id), { method: 'POST', body })).rev;
}

/** A stub can name only a file of the parent, so the files of other sides are sent again. */
async function mergedFiles(conflict: Conflict, parent: string): Promise<object> {
  const files = Object.entries(proposalFor(conflict).files).map(async ([name, value]) => {
    const side = conflict.sides.find(({ attachments }) => fileValueOf(attachments[name]) === value)!;
    const stub = side.attachments[name]!;
    if (side.rev === parent) return [name, stub];
    const answer = await request(attachmentPath(side, name), { query: { rev: side.rev }, isAttachment: true });
    return [name, { content_type: stub.content_type, data: await base64Of(await answer.blob()) }];
  });
  return Object.fromEntries(await Promise.all(files));
}

function base64Of(blob: Blob): Promise<string> {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result).split(',').at(-1)!);
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(blob);
  });
}
