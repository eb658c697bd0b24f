/** Finds the writes in a frame between nodes, with the codecs of the parts that send and receive it. */

import type { DocumentEdit } from '../database/model.ts';
import { TercetError } from '../errors/errors.ts';
import { decodeVerdicts } from '../leaderless/messages/answer-codec.ts';
import { decodeInserts } from '../leaderless/messages/revision-codec.ts';
import { type DatabaseRef, decodeCommand } from '../log/catalog/commands.ts';
import { decodeLetter } from '../log/group/codec.ts';
import { addressed } from '../log/group/node-groups.ts';
import type { Entry } from '../log/group/raft/entry.ts';
import { decodeAnswers, decodeEdits } from '../log/writes/edit-codec.ts';
import { decodeLeaves, type Rows, streamMessages } from '../multi-leader/stream/codec.ts';
import { messages } from '../peers/messages.ts';
import { joined } from '../peers/peer-frames.ts';
import type { TappedFrame } from '../peers/wiretap.ts';
import { digest128 } from '../runtime/digest.ts';
import { type MessageKind, unnamedEdit } from './core/trace.ts';

export interface LogPlace {
  readonly group: number;
  readonly index: number;
  readonly term: number;
}

export interface Write {
  /** A log names a database by its reference, and the others by its identity. */
  readonly database: DatabaseRef | string;
  readonly id: string;
  /** See Sighting. */
  readonly write: string;
  /** The name of the edit that has made this revision. */
  readonly madeBy?: string;
  readonly place?: LogPlace;
}

export type Carried = Write & { readonly kind: MessageKind };

export interface Contents {
  readonly writes: readonly Carried[];
  /** The frame confirms or commits all entries through this place. */
  readonly progress?: LogPlace & { readonly kind: 'accepted' | 'commit' };
}

const nothing: Contents = { writes: [] };

/** @throws GarbageError */
export function contentsOf({ bytes, kind, peer, question }: TappedFrame): Contents {
  switch (kind) {
    case messages.groupLetter.kind:
    case messages.numberedNotice.kind:
      return question === undefined ? inLetter(kind, joined(bytes), peer) : nothing;
    case messages.clusterEdits.kind:
    case messages.regionEdits.kind:
      return { writes: inEdits(joined(question ?? bytes), question && joined(bytes)) };
    case messages.replicaInsert.kind:
      return { writes: inInserts(joined(question ?? bytes), question && joined(bytes)) };
    case messages.streamNews.kind:
      return question === undefined ? nothing : { writes: inNews(joined(bytes)) };
    case messages.streamBatch.kind:
    case messages.streamRevisions.kind: {
      if (question === undefined) return nothing;
      const { request, response } =
        streamMessages[kind === messages.streamBatch.kind ? 'streamBatch' : 'streamRevisions'];
      return {
        writes: inRows(request.decode(joined(question)).database, response.decode(joined(bytes)).parts),
      };
    }
    default:
      return nothing;
  }
}

export function inEntries(group: number, entries: readonly Entry[]): readonly Write[] {
  return entries.flatMap(({ body, index, term }) => {
    const command = body.kind === 'data' ? decodeCommand(body.data) : undefined;
    if (command?.kind !== 'write') return [];
    const { database, revisions } = command;
    return revisions.map(({ id, revision }) => ({
      database,
      id,
      write: revision,
      place: { group, index, term },
    }));
  });
}

function inLetter(outerKind: number, bytes: Uint8Array, peer: string): Contents {
  const { group, kind, said } = addressed(outerKind, bytes);
  if (kind !== messages.groupLetter.kind) return nothing;
  const { message } = decodeLetter(said, { fromName: peer, toName: peer });
  const { term } = message;
  if (message.kind === 'append_accepted')
    return { writes: [], progress: { kind: 'accepted', group, index: message.match, term } };
  if (!('commit' in message)) return nothing;
  const writes = inEntries(group, 'entries' in message ? message.entries : []);
  return {
    writes: writes.map((write) => ({ ...write, kind: 'append' })),
    progress: { kind: 'commit', group, index: message.commit, term },
  };
}

function inEdits(question: Uint8Array, answer: Uint8Array | undefined): readonly Carried[] {
  const { edits, reference: database } = decodeEdits(question);
  const answers = answer && answersIn(answer, edits);
  return edits.map(({ base = '', body, id }, at) => {
    const edit = `${unnamedEdit}${base} ${digest128(body)}`;
    const told = answers?.[at];
    const made = told?.kind === 'done' && told.outcome.kind === 'written' ? told.outcome.revision : edit;
    return { kind: answers ? 'reply' : 'forward', database, id, write: made, madeBy: edit };
  });
}

/** Empty when the leader refused the whole frame. */
function answersIn(bytes: Uint8Array, edits: readonly DocumentEdit[]) {
  try {
    return decodeAnswers(bytes, edits);
  } catch (error) {
    if (error instanceof TercetError) return [];
    throw error;
  }
}

function inInserts(question: Uint8Array, answer: Uint8Array | undefined): readonly Carried[] {
  const kinds = answer && decodeVerdicts(answer).map(({ kind }) => (kind === 'kept' ? 'stored' : 'refused'));
  return decodeInserts(question).map(({ identity, revision: { id, revision } }, at) => ({
    kind: kinds?.[at] ?? 'insert',
    database: identity,
    id,
    write: revision,
  }));
}

function inNews(bytes: Uint8Array): readonly Carried[] {
  const { json, parts } = streamMessages.streamNews.response.decode(bytes);
  const left = [...parts];
  return json.databases.flatMap(({ batch, database }) => inRows(database, left.splice(0, batch?.rows ?? 0)));
}

function inRows(database: string, rows: Rows): readonly Carried[] {
  return rows.map(decodeLeaves).flatMap(({ all, carried }) => {
    const withBody = new Set(carried.map(({ id }) => id));
    return [...all].flatMap(([id, leaves]) =>
      leaves.map((write): Carried => ({ kind: withBody.has(id) ? 'copy' : 'news', database, id, write })),
    );
  });
}
