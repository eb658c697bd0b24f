/**
 * Asks replicas on other nodes, many questions in one frame; replica-server.ts answers them. Questions and answers that do not
 * fit into one frame go in several, one after the other.
 */

import { messages } from '../../peers/messages.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { batchBytesMax, batchLength } from '../core/batches.ts';
import {
  type DocumentName,
  decodeDigests,
  decodeVerdicts,
  encodeNames,
  type ToldDigest,
  type Verdict,
} from './answer-codec.ts';
import { CallBatches, type Reply } from './call-batches.ts';
import { bytesOf, loadOf } from './delivery.ts';
import { decodePart, encodePartQuestion, gatherParts } from './document-parts.ts';
import {
  decodeDocuments,
  encodeInserts,
  type InsertItem,
  type SentDocument,
  type ToldDocument,
} from './revision-codec.ts';

export interface ReplicaCallerOptions {
  readonly transport: Pick<PeerTransport, 'request' | 'linkState'>;
  readonly now: () => number;
  readonly onReply: (peer: string, reply: 'answered' | 'unanswered', elapsedMs: number) => void;
  readonly onDefect: (error: unknown) => void;
}

/** No question waits longer than this for its answer, whatever the settings of a database. */
const answerMsMax = 10_000;
const revisionBytes = 64;
/** Digests are answered at once: waiting for the frame before costs less than sending one frame for each question. */
const digestFramesMax = 1;

export class ReplicaCaller {
  readonly #request: (peer: string, kind: number, bytes: Uint8Array) => Promise<Uint8Array>;
  readonly #onDefect: (error: unknown) => void;
  readonly #inserts: CallBatches<InsertItem, Verdict>;
  readonly #digests: CallBatches<DocumentName, ToldDigest>;
  readonly #documents: CallBatches<DocumentName, SentDocument>;
  readonly #reads: CallBatches<DocumentName, SentDocument>;

  constructor({ transport, ...rest }: ReplicaCallerOptions) {
    const request = (peer: string, kind: number, bytes: Uint8Array) =>
      transport.request(peer, kind, bytes, { timeoutMs: answerMsMax });
    this.#request = request;
    this.#onDefect = rest.onDefect;
    this.#inserts = new CallBatches({
      ...rest,
      // One turn of a database makes all its questions in one callback, so waiting longer would gather nothing more.
      gather: 'callback',
      bytesOf: ({ revision }) => revisionBytes + revision.body.length + (revision.marks?.length ?? 0),
      send: async (peer, items) => {
        const link = transport.linkState(peer);
        const bytes = encodeInserts(items, link.kind === 'up' && link.isOldest === true);
        return decodeVerdicts(await request(peer, messages.replicaInsert.kind, bytes));
      },
    });
    this.#digests = new CallBatches({
      ...rest,
      gather: 'turn',
      framesMax: digestFramesMax,
      bytesOf: () => revisionBytes,
      send: async (peer, names) => decodeDigests(await request(peer, messages.replicaDigests.kind, encodeNames(names))),
    });
    const documents = (kind: number) =>
      new CallBatches<DocumentName, SentDocument>({
        ...rest,
        gather: 'turn',
        bytesOf: () => revisionBytes,
        send: async (peer, names) => decodeDocuments(await request(peer, kind, encodeNames(names))),
      });
    this.#documents = documents(messages.replicaDocuments.kind);
    this.#reads = documents(messages.replicaRead.kind);
  }

  /** Sends revisions to be joined. The verdict `kept` means that the revision is durable there. */
  insert(peer: string, items: readonly InsertItem[], done: (reply: Reply<Verdict>) => void): void {
    const first = items.length === 1 ? 1 : batchLength(items.map(insertBytesOf), insertLimits);
    if (first === items.length) return this.#inserts.ask(peer, items, done);
    this.#inserts.ask(peer, items.slice(0, first), (reply) => {
      if (reply.kind === 'unanswered') return done(reply);
      this.insert(peer, items.slice(first), (rest) => done(bothOf(reply, rest)));
    });
  }

  /** Asks for the digest of a document, as digestOfLeaves computes it. */
  digest(peer: string, name: DocumentName, done: (reply: Reply<ToldDigest>) => void): void {
    this.#digests.ask(peer, [name], done);
  }

  /** Asks for all leaves of a document. Only a replica that may count for a read answers. */
  read(peer: string, name: DocumentName, done: (reply: Reply<ToldDocument>) => void): void {
    this.#reads.ask(peer, [name], (reply) => this.#gather({ peer, names: [name], isRead: true }, reply, done));
  }

  /** Asks for all leaves of documents. */
  documents(peer: string, names: readonly DocumentName[], done: (reply: Reply<ToldDocument>) => void): void {
    this.#documents.ask(peer, names, (reply) => this.#gather({ peer, names, isRead: false }, reply, done));
  }

  /** When documents come in parts, gathers the first of them; the caller has to ask for the others again. */
  #gather(asked: Asked, reply: Reply<SentDocument>, done: (reply: Reply<ToldDocument>) => void): void {
    const at = reply.kind === 'answered' ? reply.answers.indexOf('in_parts') : -1;
    if (reply.kind === 'unanswered' || at < 0) return done(reply as Reply<ToldDocument>);
    const { isRead, names, peer } = asked;
    const { id, identity } = names[at]!;
    const parts = gatherParts(async (known) => {
      const question = encodePartQuestion({ identity, id, isRead, known });
      return decodePart(await this.#request(peer, messages.replicaPart.kind, question));
    });
    parts.then(
      (gathered) => {
        const answers = reply.answers.map((told, index) => {
          if (index === at) return gathered;
          return told === 'in_parts' ? 'not_now' : told;
        });
        done({ ...reply, answers });
      },
      (error: unknown) => {
        if (!(error instanceof PeerRequestError)) this.#onDefect(error);
        done({ kind: 'unanswered', delivery: 'unknown', reason: String(error) });
      },
    );
  }
}

interface Asked {
  readonly peer: string;
  readonly names: readonly DocumentName[];
  readonly isRead: boolean;
}

const insertLimits = { itemsMax: Number.POSITIVE_INFINITY, bytesMax: 2 * batchBytesMax };

function insertBytesOf({ isWhole, revision }: InsertItem): number {
  return isWhole ? loadOf([revision]) : bytesOf([revision]);
}

/** The first revisions stay stored, whatever happens to the rest, so a missing second answer means `unknown`. */
function bothOf(first: Extract<Reply<Verdict>, { kind: 'answered' }>, rest: Reply<Verdict>): Reply<Verdict> {
  if (rest.kind === 'unanswered') return { ...rest, delivery: 'unknown' };
  const elapsedMs = first.elapsedMs + rest.elapsedMs;
  return { kind: 'answered', answers: [...first.answers, ...rest.answers], elapsedMs };
}
