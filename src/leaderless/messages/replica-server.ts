/**
 * Serves other replicas: joins the revisions that they send, and answers their questions about documents.
 *
 * The revisions of one frame go into as few turns of their database as their cost allows. The answer leaves when these are
 * durable.
 */

import { settlingTogether, togetherWhileRoom } from '../../database/conflicts/siblings.ts';
import type { Database } from '../../database/database.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import { applyReplicated } from '../../database/writing/apply.ts';
import type { Turn } from '../../database/writing/turn.ts';
import { inTurns } from '../../database/writing/turn-cost.ts';
import { revisionOf } from '../../document/graph/revision.ts';
import { nodeOf } from '../../document/graph/revision-graph.ts';
import { TercetError } from '../../errors/errors.ts';
import { isLost, unlessLost } from '../../store/changed-on-disk.ts';
import {
  type DocumentName,
  decodeNames,
  encodeDigests,
  encodeVerdicts,
  type ToldDigest,
  type Verdict,
} from './answer-codec.ts';
import { loadOf } from './delivery.ts';
import { decodePartQuestion, encodePart } from './document-parts.ts';
import { digestHere, documentHere, partHere } from './holding.ts';
import {
  type ArrivedRevision,
  decodeInserts,
  encodeDocuments,
  type SentDocument,
  type ToldDocument,
} from './revision-codec.ts';

export interface ReplicaServerContext {
  /** This node's replica of a database. Undefined: the node does not know the database, or has dropped it. */
  readonly databaseOf: (identity: string) => Database | undefined;
  /** See new-databases.ts. */
  readonly hearOfNewDatabases: () => Promise<void>;
  /** See ReplicaSets. */
  readonly mayRead: (identity: string, node: string) => boolean;
  /** See ReplicaSets. */
  readonly isOwner: (identity: string, node: string) => boolean;
  /** Stores revisions durably for an absent owner. `refused`: there is no room. */
  readonly standIn: (arrivals: readonly ArrivedRevision[]) => Promise<'stored' | 'refused'>;
}

/** Most bytes in one answer. The caller asks again for documents that do not fit, and fetches larger ones in parts. */
const answerBytes = 8_000_000;

const kept: Verdict = { kind: 'kept' };
const lacksPath: Verdict = { kind: 'lacks_path' };
const noRoom: Verdict = { kind: 'refused', reason: 'there is no more room for hints', mayBeKept: true };
const noOwner: Verdict = { kind: 'refused', reason: 'its sender is no owner', mayBeKept: true };
const nothingHeld: ToldDocument = { revisions: [], grave: [] };
const noDatabase: Verdict = { kind: 'refused', reason: 'the database is not here', mayBeKept: false };

export class ReplicaServer {
  readonly #context: ReplicaServerContext;

  constructor(context: ReplicaServerContext) {
    this.#context = context;
  }

  /** Writes count only when an owner coordinates them. Any node may bring a revision that names the owner it is for. */
  async insert(from: string, bytes: Uint8Array): Promise<Uint8Array> {
    const arrivals = decodeInserts(bytes);
    const verdicts: Verdict[] = new Array(arrivals.length).fill(noDatabase);
    const places = new Map<string, number[]>();
    for (const [place, { identity }] of arrivals.entries()) {
      const of = places.get(identity);
      if (of === undefined) places.set(identity, [place]);
      else of.push(place);
    }
    const joining = [...places].map(async ([identity, its]) => {
      if (!this.#isHere({ identity })) await this.#context.hearOfNewDatabases();
      const database = this.#context.databaseOf(identity);
      if (database === undefined) return;
      const judged = await this.#join(
        database,
        its.map((place) => arrivals[place]!),
      );
      // This is checked after the write is durable: another node may have taken the sender's place meanwhile.
      const isOwner = this.#context.isOwner(identity, from);
      for (const [index, place] of its.entries()) {
        const mayCount = isOwner || arrivals[place]!.owner !== undefined;
        verdicts[place] = mayCount ? judged[index]! : noOwner;
      }
    });
    await Promise.all(joining);
    return encodeVerdicts(verdicts);
  }

  digests(from: string, bytes: Uint8Array): Uint8Array | Promise<Uint8Array> {
    return this.#onceHere(bytes, (names) => encodeDigests(names.map((name) => this.#digestOf(from, name))));
  }

  /** Answers with documents for a read, if this replica may count for it. */
  read(from: string, bytes: Uint8Array, isOldest: boolean): Uint8Array | Promise<Uint8Array> {
    return this.#onceHere(bytes, (names) =>
      encodeDocuments(
        this.#documents(names, (identity) => this.#wholeOf(from, identity), 'no_database'),
        isOldest,
      ),
    );
  }

  /** Answers at once, unless the question names a database that may be new. */
  #onceHere(
    bytes: Uint8Array,
    answer: (names: readonly DocumentName[]) => Uint8Array,
  ): Uint8Array | Promise<Uint8Array> {
    const names = decodeNames(bytes);
    return names.every(this.#isHere) ? answer(names) : this.#context.hearOfNewDatabases().then(() => answer(names));
  }

  readonly #isHere = ({ identity }: Pick<DocumentName, 'identity'>) => this.#context.databaseOf(identity) !== undefined;

  /** Answers with the documents that are here, even if this replica may not count for a read. */
  documents(bytes: Uint8Array, isOldest: boolean): Uint8Array {
    return encodeDocuments(this.#documents(decodeNames(bytes), this.#context.databaseOf, nothingHeld), isOldest);
  }

  #wholeOf(from: string, identity: string): Database | undefined {
    return this.#context.mayRead(identity, from) ? this.#context.databaseOf(identity) : undefined;
  }

  /** @param lost the answer for a document that the disk damaged; the other documents are answered all the same */
  #documents(
    names: readonly DocumentName[],
    databaseOf: ReplicaServerContext['databaseOf'],
    lost: ToldDocument,
  ): SentDocument[] {
    let left = answerBytes;
    return names.map(({ identity, id }): SentDocument => {
      if (left <= 0) return 'not_now';
      const database = databaseOf(identity);
      if (database === undefined) return 'no_database';
      const first = unlessLost(() => documentHere(database, id).next());
      if (first === undefined) return lost;
      if (first.done !== true) return 'in_parts';
      const held = first.value;
      const size = loadOf(held.revisions);
      if (size > left && left < answerBytes) return 'not_now';
      left -= size;
      return held;
    });
  }

  part(from: string, bytes: Uint8Array, isOldest: boolean): Uint8Array {
    const { id, identity, isRead, known } = decodePartQuestion(bytes);
    const database = isRead ? this.#wholeOf(from, identity) : this.#context.databaseOf(identity);
    const part = database === undefined ? 'no_database' : partHere(database, id, new Set(known));
    return encodePart(part, isOldest);
  }

  #digestOf(from: string, { identity, id }: DocumentName): ToldDigest {
    const database = this.#wholeOf(from, identity);
    if (database === undefined) return { kind: 'no_database' };
    const [digest, isHere] = unlessLost(() => [digestHere(database, id), true] as const) ?? [undefined, false];
    if (!isHere) return { kind: 'no_database' };
    return digest === undefined ? { kind: 'no_document' } : { kind: 'digest', digest };
  }

  async #join(database: Database, arrivals: readonly ArrivedRevision[]): Promise<readonly Verdict[]> {
    try {
      const settings = database.applySettings();
      const verdicts = await inTurns(arrivals, (rest) =>
        database.submit((turn) => {
          const some = togetherWhileRoom(turn, rest, ({ revision }) => revision.id);
          return settlingTogether(turn, settings, () =>
            Array.from(some, (arrival) => joinRevision(turn, arrival, settings)),
          );
        }),
      );
      const stoodIn = arrivals.filter(({ owner }, at) => owner !== undefined && verdicts[at]?.kind === 'kept');
      if (stoodIn.length === 0 || (await this.#context.standIn(stoodIn)) === 'stored') return verdicts;
      // The revision is stored here, but without a hint no node would bring it to its owner.
      return arrivals.map(({ owner }, at) => (owner === undefined ? verdicts[at]! : noRoom));
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      const mayBeKept = error.writeOutcome === 'unknown';
      return arrivals.map(() => ({ kind: 'refused', reason: error.reason, mayBeKept }));
    }
  }
}

function joinRevision(
  turn: Turn,
  { isWhole, revision }: ArrivedRevision,
  settings: Parameters<typeof applyReplicated>[2],
): Verdict {
  if (!isWhole && !knowsPath(turn, revision)) return lacksPath;
  const blobs = missingBlobs(turn, revision);
  if (blobs.length > 0) return { kind: 'lacks_contents', blobs };
  const outcome = applyReplicated(turn, revision, settings);
  if (outcome.kind === 'written') return kept;
  // The damaged document is about to be restored.
  if (isLost(outcome.error)) return { kind: 'refused', reason: outcome.error.reason, mayBeKept: false };
  return { kind: 'rejected', reason: outcome.error.reason };
}

/** Whether this replica knows the oldest revision of a shortened path, so that the path joins its graph. */
function knowsPath(turn: Turn, { id, path }: WholeRevision): boolean {
  const graph = unlessLost(() => turn.head(id))?.graph;
  const last = path.ids.length - 1;
  return graph !== undefined && nodeOf(graph, revisionOf(path.start - last, path.ids[last]!)) !== undefined;
}

function missingBlobs(turn: Turn, { attachments }: WholeRevision): readonly string[] {
  if (attachments.length === 0) return [];
  const missing = attachments.filter(({ blob }) => !turn.willNameBlob(blob.blob));
  return [...new Set(missing.map(({ blob }) => blob.blob))];
}
