/**
 * The rule by which `tercet attachments sweep` deletes contents from a bucket. The command plans, and a node takes the steps.
 * An empty object remembers since when a content has been unnamed:
 *
 *     sweep     1 March      9 March     20 March     20 April        with --keep 30d
 *     named?    no           yes         no           no
 *     step      note         revive      note         delete          `note` writes unnamed/NAME.TIME, `revive` deletes it
 *
 * 1. A content is deleted only if two sweeps, `keepMs` apart, found it unnamed, and no sweep between them has revived it.
 * 2. A note is deleted after the last object of its content, so the next sweep finishes an interrupted deletion.
 * 3. Objects with other names than those of contents and notes are never touched.
 */

import { contentNameOfObject, contentObjectsPrefix } from './content-objects.ts';
import type { ListedObject, ObjectRequestOptions, ObjectStore } from './object-store.ts';

export const sweepNotesPrefix = 'unnamed/';
/** No upload, message or capture of a point that one sweep has overlooked is still on its way after this time. */
export const sweepKeepMsMin = 86_400_000;

export interface SweepStep {
  readonly kind: 'note' | 'revive' | 'delete';
  readonly name: string;
  /** The times of the content's notes. Two sweeps that run together may each write one. */
  readonly notes: readonly number[];
}

export interface SweepCandidate {
  /** Zero when only a note is left. */
  bytes: number;
  isNamed: boolean;
  notes: readonly number[];
}

export interface SweepTimes {
  /** Before the bucket was listed, by a node's clock. */
  readonly beganAtMs: number;
  readonly keepMs: number;
}

const noNotes: readonly number[] = [];

export function addSweepCandidate(candidates: Map<string, SweepCandidate>, object: ListedObject): void {
  const note = parseNote(object.name);
  const name = note?.name ?? contentNameOfObject(object.name);
  if (name === undefined) return;
  const candidate = candidates.get(name) ?? { bytes: 0, isNamed: false, notes: noNotes };
  candidates.set(name, candidate);
  if (note === undefined) candidate.bytes += object.bytes;
  else candidate.notes = [...candidate.notes, note.atMs];
}

export function planSweepStep(
  { isNamed, notes }: SweepCandidate,
  { beganAtMs, keepMs }: SweepTimes,
): SweepStep['kind'] | 'keep' | 'wait' {
  if (isNamed) return notes.length > 0 ? 'revive' : 'keep';
  if (notes.length === 0) return 'note';
  return beganAtMs - Math.max(...notes) >= keepMs ? 'delete' : 'wait';
}

/**
 * A step may be repeated. A deletion looks at the notes again, because another sweep may have revived the content since the plan.
 * @returns false when that has stopped the deletion, or a note is younger than any sweep allows
 */
export async function takeSweepStep(
  store: ObjectStore,
  { kind, name, notes }: SweepStep,
  { nowMs, ...request }: ObjectRequestOptions & { readonly nowMs: number },
): Promise<boolean> {
  const noteAt = (atMs: number) => `${sweepNotesPrefix}${name}.${Math.floor(atMs)}`;
  if (kind === 'note') {
    await store.put(noteAt(nowMs), new Uint8Array(0), request);
    return true;
  }
  if (kind === 'delete') {
    const latestMs = Math.max(...notes);
    if (notes.length === 0 || nowMs - latestMs < sweepKeepMsMin) return false;
    if ((await store.get(noteAt(latestMs), request)) === undefined) return false;
    for await (const object of store.list(`${contentObjectsPrefix}${name}/`, request))
      if (contentNameOfObject(object.name) === name) await store.delete(object.name, request);
  }
  // The latest note counts, so an interruption must not leave an earlier one alone.
  for (const atMs of notes.toSorted((one, other) => one - other)) await store.delete(noteAt(atMs), request);
  return true;
}

function parseNote(object: string): { readonly name: string; readonly atMs: number } | undefined {
  const [, name, atMs] = /^unnamed\/([0-9a-f]{32})\.(0|[1-9]\d{0,14})$/.exec(object) ?? [];
  return name === undefined ? undefined : { name, atMs: Number(atMs) };
}
