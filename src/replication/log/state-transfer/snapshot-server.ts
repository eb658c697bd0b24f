/**
 * Serves snapshots of a Raft group's databases to peers that are too far behind for the log. RaftLogSubsystem passes it the
 * requests of their SnapshotFetchers. It keeps one session for each peer, whose SnapshotSource has the data, and tells the group
 * which entries that peer will need next.
 */

import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { databaseKeyKinds } from '../../../storage/store/keys.ts';
import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import type { RaftSnapshotMetadata } from '../group/raft/log-entry.ts';
import type { RaftGroup } from '../group/raft-group.ts';
import {
  encodeSnapshotPiece,
  type SnapshotTransferRequest,
  snapshotComparisonShape,
  snapshotListShape,
  snapshotManifestShape,
  snapshotPageDatabasesMax,
} from './snapshot-codec.ts';
import { SnapshotSource, type SnapshotSourceContext } from './snapshot-source.ts';

export type SnapshotServerSettings = SnapshotSourceContext['settings'] & {
  /** A session ends if the peer asks for nothing in this time. */
  readonly idleMsMax: number;
};

export const snapshotServerDefaults: SnapshotServerSettings = {
  changesBytesMax: 64_000_000,
  pieceBytes: 500_000,
  idleMsMax: 60_000,
};

export interface SnapshotServerContext extends SnapshotSourceContext {
  readonly settings: SnapshotServerSettings;
  readonly group: () => Pick<RaftGroup, 'snapshotMetadataAt'>;
  readonly clock: Clock;
  readonly log: Logger;
}

type RequestOf<Op> = Extract<SnapshotTransferRequest, { op: Op }>;

interface Session {
  readonly number: number;
  readonly point: RaftSnapshotMetadata;
  readonly source: SnapshotSource;
  readonly pieces: AsyncIterator<Uint8Array>;
  /** The next piece, which is read while the peer stores the one before it. */
  ahead: Promise<IteratorResult<Uint8Array>> | undefined;
  next: number;
  cancelTimer: () => void;
}

export class SnapshotServer {
  readonly #context: SnapshotServerContext;
  /** The session of each peer. A peer that asks anew has given up its earlier session. */
  readonly #sessions = new Map<string, Session>();
  /** Outlives a session, because the peer still fetches attachments and installs the snapshot after its last piece. */
  readonly #served = new Map<string, { readonly index: number; askedAtMs: number }>();
  #lastSession = 0;

  constructor(context: SnapshotServerContext) {
    this.#context = context;
  }

  /** @throws PeerRequestRefusal */
  async serve(from: string, request: SnapshotTransferRequest): Promise<Uint8Array> {
    const served = this.#served.get(from);
    if (served !== undefined) served.askedAtMs = this.#context.clock.monotonic();
    switch (request.op) {
      case 'begin': {
        const { number, point } = await this.#begin(from, request.atLeast);
        return snapshotManifestShape.encode({ session: number, point, databases: [] });
      }
      case 'compare': {
        const { source } = this.#continue(from, request.session);
        return snapshotComparisonShape.encode({ differing: await source.compare(request.have, request.applied) });
      }
      case 'list': {
        const databases = this.#continue(from, request.session).source.list(snapshotPageDatabasesMax);
        return snapshotListShape.encode({ databases, isLast: databases.length < snapshotPageDatabasesMax });
      }
      case 'open':
        return request.isProbe === true ? new Uint8Array() : this.#openAtOnce(from, request);
      case 'next':
        return this.#next(from, request);
      case 'contents':
        return this.#readChunks(request);
    }
  }

  /** See {@link RaftGroupOptions.servedSnapshotIndexOf}. */
  servedIndexOf(peer: string): number | undefined {
    const { clock, settings } = this.#context;
    const served = this.#served.get(peer);
    return served !== undefined && clock.monotonic() - served.askedAtMs < settings.idleMsMax ? served.index : undefined;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#sessions.keys()].map((peer) => this.#end(peer)));
  }

  #begin(from: string, atLeast: number): Promise<Session> {
    const { catalog, clock, databases, group } = this.#context;
    return catalog.log.runExclusive(async () => {
      await this.#end(from);
      const index = catalog.log.index;
      const point = index < atLeast ? undefined : group().snapshotMetadataAt(index);
      if (point === undefined) throw new PeerRequestRefusal(`it has applied through ${index} only`);
      const lacking = [...databases.namesNeedingBootstrap].find((name) => catalog.logsContentOf(name));
      if (lacking !== undefined) throw new PeerRequestRefusal(`it has yet to fetch ${lacking} itself`);
      const source = new SnapshotSource(this.#context);
      const number = ++this.#lastSession;
      const pieces = source.pieces();
      this.#sessions.set(from, { number, point, source, pieces, ahead: undefined, next: 0, cancelTimer: () => {} });
      this.#served.set(from, { index, askedAtMs: clock.monotonic() });
      return this.#continue(from, number);
    });
  }

  /** For a peer of a release before 0.5.0. It would drop a database that the list leaves out, so none counts as unchanged. */
  async #openAtOnce(from: string, { atLeast, have }: RequestOf<'open'>): Promise<Uint8Array> {
    const { number, point, source } = await this.#begin(from, atLeast);
    await source.compare(
      have.map((position) => ({ ...position, setup: undefined })),
      0,
    );
    return snapshotManifestShape.encode({ session: number, point, databases: source.list(Number.POSITIVE_INFINITY) });
  }

  /** Restarts the timer of a session. The timer also ends a session whose records cannot be read. */
  #continue(peer: string, number: number): Session {
    const { clock, log, settings } = this.#context;
    const session = this.#sessions.get(peer);
    if (session?.number !== number) throw sessionOverRefusal();
    session.cancelTimer();
    session.cancelTimer = clock.after(settings.idleMsMax, () => {
      this.#end(peer).catch((cause: unknown) =>
        log.warn({ err: cause }, 'a snapshot that the peer gave up could not be ended'),
      );
    });
    return session;
  }

  async #next(from: string, { session: number, piece }: RequestOf<'next'>): Promise<Uint8Array> {
    const session = this.#continue(from, number);
    if (session.next !== piece) throw sessionOverRefusal();
    session.next += 1;
    const result = await (session.ahead ?? session.pieces.next());
    // Pieces that were ended from outside are not complete.
    if (this.#sessions.get(from) !== session) throw sessionOverRefusal();
    if (result.done !== true) {
      session.ahead = session.pieces.next();
      session.ahead.catch(() => undefined); // The error is thrown when the peer asks for that piece.
      return result.value;
    }
    await this.#end(from);
    return encodeSnapshotPiece({ isLast: true, records: [] });
  }

  #readChunks({ reference, keys }: RequestOf<'contents'>): Uint8Array {
    const { catalog, databases, store } = this.#context;
    const name = catalog.nameOf(reference);
    if (name === undefined) throw new PeerRequestRefusal('the database is gone');
    const { keys: builder } = databases.get(name).batchContext;
    const records = keys.flatMap((hex) => {
      const suffix = Buffer.from(hex, 'hex');
      const value = suffix[0] === databaseKeyKinds.chunk ? store.get(builder.ofSuffix(suffix)) : undefined;
      return value === undefined ? [] : [{ reference, suffix, value }];
    });
    return encodeSnapshotPiece({ isLast: true, records });
  }

  async #end(peer: string): Promise<void> {
    const session = this.#sessions.get(peer);
    if (session === undefined) return;
    this.#sessions.delete(peer);
    session.cancelTimer();
    await session.pieces.return?.();
    await session.source.close();
  }
}

function sessionOverRefusal(): PeerRequestRefusal {
  return new PeerRequestRefusal('that state is not on its way any more');
}
