/**
 * Revisions between replicas, as bytes. One frame carries many of them, of several databases.
 *
 *   insert    u16 databases: utf8 identity each │ revisions: u16 database │ u8 has an owner [utf8 owner] │ revision
 *   revision  see cluster/revision-bytes.ts
 *
 * A path is sent only as far back as a receiver probably needs it. A receiver that knows no revision of it asks for the whole
 * path: otherwise the new revision would stand beside its own ancestor. `owner` names the node for which a stand-in keeps the
 * revision.
 */

import { type PreparedRevision, prepareRevision, readRevision, writeRevision } from '../../cluster/revision-bytes.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { GarbageError } from '../../peers/peer-frames.ts';

export interface InsertItem {
  /** See SharedIdentity in database/model.ts. */
  readonly identity: string;
  readonly revision: WholeRevision;
  /** Whether the whole path is sent, not only its newest part. */
  readonly isWhole?: boolean;
  readonly owner?: string | undefined;
}

export interface ArrivedRevision extends InsertItem {
  readonly isWhole: boolean;
}

/** Number of ids that are sent at first of a longer path. */
const idsAtFirst = 8;

/** @param isOldest see cluster/revision-bytes.ts */
export function encodeInserts(items: readonly InsertItem[], isOldest = false): Uint8Array {
  const identities = [...new Set(items.map(({ identity }) => identity))];
  const places = new Map(identities.map((identity, place) => [identity, place]));
  const prepared = items.map((item) => prepare(item, isOldest));
  const named = [...identities, ...items.map(({ owner = '' }) => owner)];
  const bytesMax = prepared.reduce((sum, each) => sum + each.bytesMax + 3, 2 + 2 * named.length);
  const writer = new ByteWriter(bytesMax + named.reduce((sum, { length }) => sum + 3 * length, 0));
  writer.u16(identities.length);
  for (const identity of identities) writer.utf8(identity);
  for (const [index, { identity, owner }] of items.entries()) {
    writer.u16(places.get(identity) as number).u8(owner === undefined ? 0 : 1);
    if (owner !== undefined) writer.utf8(owner);
    writeRevision(writer, prepared[index] as PreparedRevision);
  }
  return writer.written();
}

/** The results are views of `bytes`. @throws GarbageError */
export function decodeInserts(bytes: Uint8Array): ArrivedRevision[] {
  const reader = new ByteReader(bytes);
  const identities = reader.utf8s(reader.u16());
  const items: ArrivedRevision[] = [];
  while (!reader.isAtEnd) {
    const identity = identities[reader.u16()];
    if (identity === undefined) throw new GarbageError('a revision of a database that was not named');
    const owner = reader.u8() === 0 ? undefined : reader.utf8();
    const { isWhole, revision } = readRevision(reader);
    items.push({ identity, revision, isWhole, owner });
  }
  return items;
}

/** All leaves of a document, or the tombstones of its grave. */
export interface HeldDocument<Told = WholeRevision> {
  readonly revisions: readonly Told[];
  readonly grave: readonly Revision[];
}

/** `not_now`: the answer was full, ask again. `no_database`: the database is not here or, for a read, not filled yet. */
export type ToldDocument<Told = WholeRevision> = HeldDocument<Told> | 'not_now' | 'no_database';

/** A document as it is sent. `in_parts`: it does not fit into one answer, so the asker fetches it as document-parts.ts says. */
export type SentDocument = ToldDocument | 'in_parts';

/** Each document with all of its leaves. */
export function encodeDocuments(documents: readonly SentDocument[], isOldest = false): Uint8Array {
  const prepared = documents.map((told) =>
    typeof told === 'string'
      ? []
      : told.revisions.map((revision) => prepare({ identity: '', revision, isWhole: true }, isOldest)),
  );
  const graves = documents.flatMap((told) => (typeof told === 'string' ? [] : told.grave));
  const graveBytes = graves.reduce((sum, { length }) => sum + 2 + 3 * length, 6 * documents.length);
  const bytesMax = prepared.flat().reduce((sum, each) => sum + each.bytesMax, graveBytes);
  const writer = new ByteWriter(bytesMax);
  for (const [index, told] of documents.entries()) {
    if (typeof told === 'string') {
      writer.u32(codes[told]);
      continue;
    }
    writer.u32(told.revisions.length).u16(told.grave.length);
    for (const tombstone of told.grave) writer.utf8(tombstone);
    for (const revision of prepared[index] as readonly PreparedRevision[]) writeRevision(writer, revision);
  }
  return writer.written();
}

/** @throws GarbageError */
export function decodeDocuments(bytes: Uint8Array): SentDocument[] {
  const reader = new ByteReader(bytes);
  const documents: SentDocument[] = [];
  while (!reader.isAtEnd) {
    const count = reader.u32();
    const word = words.find((each) => codes[each] === count);
    if (word !== undefined) documents.push(word);
    else documents.push(readHeld(reader, count));
  }
  return documents;
}

/** Codes that stand in place of the number of revisions. */
const codes = { not_now: 0xffff_ffff, no_database: 0xffff_fffe, in_parts: 0xffff_fffd } as const;
const words = ['not_now', 'no_database', 'in_parts'] as const;

/** Reads one revision at a time, so that a wrong count allocates no memory. */
function readHeld(reader: ByteReader, count: number): HeldDocument {
  const grave: Revision[] = [];
  for (let left = reader.u16(); left > 0; left--) grave.push(reader.utf8() as Revision);
  const revisions: WholeRevision[] = [];
  while (revisions.length < count) revisions.push(readRevision(reader).revision);
  return { revisions, grave };
}

function prepare({ revision, isWhole = false }: InsertItem, isOldest: boolean): PreparedRevision {
  const { ids } = revision.path;
  const sent = isWhole || ids.length <= 2 * idsAtFirst ? ids : ids.slice(0, idsAtFirst);
  return prepareRevision(revision, sent, isOldest);
}
