/** Reads documents of a multi-leader database from the peers, with all leaves, over the HTTP API that replications use. */

import { limits } from '../config.ts';
import type { Database } from '../database/database.ts';
import type { AttachmentEdit, ReplicatedRevision } from '../database/model.ts';
import type { Copies, Damaged } from '../database/repair/mending.ts';
import type { AttachmentStub } from '../document/document.ts';
import { unlessLost } from '../store/changed-on-disk.ts';
import {
  ContentFault,
  checkedContent,
  classify,
  type TransferAttachment,
  type TransferDocument,
} from './endpoint.ts';
import type { Ends } from './ends.ts';
import { type LinkedPeer, pullFrom } from './linked-peer.ts';
import type { ReplicationRequest } from './replication-request.ts';

/** The longest time for the documents of one peer. */
const fetchMsMax = 60_000;

export interface PeerCopiesOptions {
  readonly peers: () => readonly LinkedPeer[];
  readonly createEnds: (request: ReplicationRequest) => Ends;
}

/** Asks all peers, because each may have leaves that no other has. */
export async function copiesFromPeers(
  { createEnds, peers }: PeerCopiesOptions,
  database: Database,
  damaged: readonly Damaged[],
  stopped: AbortSignal,
): Promise<Copies> {
  const revisions = new Map<string, ReplicatedRevision[]>();
  const silent: string[] = [];
  for (const peer of peers()) {
    const selection = { documentIds: damaged.map(({ id }) => id) };
    const signal = AbortSignal.any([stopped, AbortSignal.timeout(fetchMsMax)]);
    const ends = createEnds({ ...pullFrom(peer, database.name), selection, continuous: false });
    try {
      for await (const copy of copiesAt(ends, database, damaged, signal)) {
        const others = revisions.get(copy.id) ?? [];
        if (others.some(({ revision }) => revision === copy.revision)) continue;
        revisions.set(copy.id, [...others, copy]);
      }
    } catch (error) {
      const isExpected = signal.aborted || error instanceof ContentFault;
      if (!isExpected && classify(error).isDefect) throw error;
      silent.push(peer.name);
    } finally {
      ends.close();
    }
  }
  return { revisions, silent, forgotten: new Map() };
}

async function* copiesAt(
  { source }: Ends,
  database: Database,
  damaged: readonly Damaged[],
  signal: AbortSignal,
): AsyncIterable<ReplicatedRevision> {
  const { rows } = await source.readChanges({ since: '0', limit: damaged.length, wait: false }, signal);
  const wanted = new Map(rows.map(({ id, revisions }) => [id, revisions]));
  if (wanted.size === 0) return;
  // Documents that a peer cannot read count as documents that it does not have.
  for await (const { documents } of source.fetchDocuments(wanted, signal)) {
    for (const document of documents) yield await withContents(database, document, signal);
  }
}

async function withContents(
  database: Database,
  document: TransferDocument,
  signal: AbortSignal,
): Promise<ReplicatedRevision> {
  const { body, deleted, id, path, revision } = document;
  const here = document.attachments.length === 0 ? [] : attachmentsHere(database, id);
  const attachments: AttachmentEdit[] = [];
  for (const one of document.attachments) {
    const { contentType, name, revpos } = one;
    const known = here.find((stub) => isSame(stub, one) && database.blobs.isWhole(stub.blob));
    const blob =
      known ?? (await database.blobs.store(checkedContent(one, signal), limits.attachmentBytesMax));
    const { digest, length } = blob;
    attachments.push({
      kind: 'stored',
      name,
      contentType,
      revpos,
      blob: { blob: blob.blob, digest, length },
    });
  }
  return { id, revision, path, deleted, body, attachments };
}

function attachmentsHere(database: Database, id: string): readonly AttachmentStub[] {
  const winner = unlessLost(() => database.read(id));
  return winner?.kind === 'found' ? winner.document.attachments : [];
}

function isSame(stub: AttachmentStub, { digest, length, name }: TransferAttachment): boolean {
  return stub.name === name && stub.digest === digest && stub.length === length;
}
