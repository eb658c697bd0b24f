/**
 * Asks a cluster's nodes what has changed since the last point, for the command that stores points. One main node gives all
 * that it can read, and holder-sessions.ts fetches the rest. README.md in this folder says why nothing is skipped.
 */

import { parsePiecePosition } from '../../../storage/database/backup/piece-position.ts';
import type { BackupTarget } from '../../../storage/database/backup-targets.ts';
import { NodeAdminRequestError, type RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import type { ChangesAnswer } from './changes-answer.ts';
import { HolderSessions } from './holder-sessions.ts';
import { MemberRoutes } from './member-routes.ts';
import { MemberSession } from './member-session.ts';
import type { CapturedPoint, CaptureOptions, IncomingPiece, PiecePositions, StoredPointReport } from './pieces.ts';

const reportTimeoutMs = 10_000;

/** A command keeps one for all its points, because it remembers the members and what each of them knows already. */
export interface PointCapturer {
  /** It may be called again after a failure, and after a point that was not stored. @throws NodeAdminRequestError when no node answers */
  capture<Stored>(options: CaptureOptions<Stored>): Promise<CapturedPoint<Stored>>;
  /** Tells the cluster of a stored point, for status and alerts. @returns the reason when that fails */
  report(point: StoredPointReport): Promise<string | undefined>;
}

export function createPointCapturer(node: RunningNodeClient, progress: CliProgressReporter): PointCapturer {
  return new ClusterPointCapturer(new MemberRoutes(node), progress);
}

interface Sessions {
  readonly main: MemberSession;
  readonly holders: HolderSessions;
}

class ClusterPointCapturer implements PointCapturer {
  readonly #routes: MemberRoutes;
  readonly #progress: CliProgressReporter;
  /** Undefined after a capture that has failed, because the members may have been told only a part. */
  #sessions: Sessions | undefined;

  constructor(routes: MemberRoutes, progress: CliProgressReporter) {
    this.#routes = routes;
    this.#progress = progress;
  }

  async capture<Stored>(given: CaptureOptions<Stored>): Promise<CapturedPoint<Stored>> {
    const { isFull, positions } = given;
    const options = { ...given, storePiece: this.#withProgress(given.storePiece) };
    const earlier = isFull || given.hasForeignPositions ? undefined : this.#sessions;
    this.#sessions = undefined;
    // A full point needs no position to count, so it goes back to the node at `--url`.
    const first = earlier?.main ?? new MemberSession(this.#routes, isFull ? undefined : mainNodeOf(positions), 'all');
    const { answer, main } = await this.#fetchFromMain(first, options);
    this.#routes.learn(answer.header.members);
    const holders = earlier?.main === main ? earlier.holders : new HolderSessions(this.#routes);
    const { answers, unread } = await holders.gather(answer, options);
    const all = [answer, ...answers];
    const pieces = all.flatMap((each) => each.pieces);
    const deleted = all.flatMap((each) => each.deleted).filter((database) => positions.has(database));
    for (const { database } of [...pieces, ...unread]) main.untold.add(database);
    for (const database of deleted) main.untold.add(database);
    this.#sessions = { main, holders };
    const { cluster, founding, made_at: madeAt, node, version } = answer.header;
    return {
      ...{ madeAt, node, cluster, founding, version, pieces, deleted },
      unread: unread.map(({ database }) => database),
      behind: [...new Set(all.flatMap(({ header }) => header.behind))],
      lacks: [...all.flatMap((each) => each.lacks), ...unread],
    };
  }

  /** Takes the first member that a leader confirms. Only if there is none, it takes the first one that answers. */
  async #fetchFromMain<Stored>(
    first: MemberSession,
    options: CaptureOptions<Stored>,
  ): Promise<{ readonly main: MemberSession; readonly answer: ChangesAnswer<Stored> }> {
    const failures = new Set<string>();
    const unconfirmed: MemberSession[] = [];
    const attempt = async (main: MemberSession, needsLeader: boolean) => {
      try {
        return { main, answer: await main.fetch({ ...options, needsLeader }) };
      } catch (error) {
        if (!(error instanceof NodeAdminRequestError) || error.isFromNodeWith(400, 401, 403, 413)) throw error;
        if (needsLeader && error.answer?.error === 'no_leader') unconfirmed.push(main);
        else failures.add(error.message);
        return undefined;
      }
    };
    let found = await attempt(first, true);
    for await (const member of found === undefined ? this.#routes.members() : []) {
      if (member !== first.member) found = await attempt(new MemberSession(this.#routes, member, 'all'), true);
      if (found !== undefined) break;
    }
    for (const main of unconfirmed) found ??= await attempt(main, false);
    if (found === undefined) throw new NodeAdminRequestError([...failures].join(' '));
    return found;
  }

  #withProgress<Stored>(storePiece: CaptureOptions<Stored>['storePiece']): CaptureOptions<Stored>['storePiece'] {
    const progress = this.#progress;
    let [databases, revisions] = [0, 0];
    const show = () => progress.show(`${formatCount(revisions)} revisions of ${formatCount(databases)} databases`);
    async function* counted({ lines }: IncomingPiece) {
      if (++databases % 100 === 0) show();
      for await (const line of lines) {
        if (line.startsWith('{"doc":') && ++revisions % 1_000 === 0) show();
        yield line;
      }
    }
    return (piece) => storePiece({ ...piece, lines: counted(piece) });
  }

  async report({ intervalMs, isComplete, madeAt, target }: StoredPointReport): Promise<string | undefined> {
    const body: BackupTarget = { target, made_at: madeAt, interval_ms: intervalMs, complete: isComplete };
    try {
      await this.#routes.call(this.#sessions?.main.member, (entry) =>
        entry.json('POST', '/_backup/targets', { timeoutMs: reportTimeoutMs, body }),
      );
      return undefined;
    } catch (error) {
      if (!(error instanceof NodeAdminRequestError)) throw error;
      return error.message;
    }
  }
}

/** The node that gave most pieces. The position of a multi-leader or leaderless database counts only at its own node. */
function mainNodeOf(positions: PiecePositions): string | undefined {
  const counts = new Map<string | undefined, number>();
  for (const text of positions.values()) {
    const node = parsePiecePosition(text)?.node;
    counts.set(node, (counts.get(node) ?? 0) + 1);
  }
  return [...counts].sort(([, one], [, other]) => other - one)[0]?.[0];
}
