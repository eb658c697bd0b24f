/**
 * Fetches the databases that the main node of a point cannot read, such as leaderless ones with other owners, for
 * point-capturer.ts. Each stays listed with the member that gave it, so the next point asks that member only for changes.
 *
 * 1. A database that the main node has named as elsewhere is listed with one member, or the point names it as unread.
 */

import { parsePiecePosition } from '../../../storage/database/backup/piece-position.ts';
import { NodeAdminRequestError } from '../../admin/running-node-client.ts';
import type { BackupMissingData } from '../format/lines.ts';
import type { ChangesAnswer } from './changes-answer.ts';
import type { MemberRoutes } from './member-routes.ts';
import { MemberSession } from './member-session.ts';
import type { CaptureOptions } from './pieces.ts';

interface GatheredAnswers<Stored> {
  readonly answers: ChangesAnswer<Stored>[];
  readonly unread: BackupMissingData[];
}

export class HolderSessions {
  readonly #routes: MemberRoutes;
  readonly #sessions = new Map<string, MemberSession>();
  /** For each listed database: the members that hold it, and the one that has it on its list. */
  readonly #listings = new Map<string, { readonly holders: readonly string[]; readonly session: MemberSession }>();

  constructor(routes: MemberRoutes) {
    this.#routes = routes;
  }

  async gather<Stored>(main: ChangesAnswer<Stored>, options: CaptureOptions<Stored>): Promise<GatheredAnswers<Stored>> {
    const { cluster, node: mainNode } = main.header;
    const gathered: GatheredAnswers<Stored> = { answers: [], unread: [] };
    const search = new HolderSearch(mainNode, options.positions);
    for (const { database } of main.pieces) this.#unlist(database);
    for (const database of main.deleted) this.#unlist(database);
    for (const { elsewhere: database, holders, reason } of main.elsewhere) {
      search.recordRefusal(database, mainNode, reason);
      if (holders.includes(this.#listings.get(database)?.session.member ?? '')) continue;
      this.#unlist(database);
      search.homeless.set(database, holders);
    }
    // In the first round each member gives all that it has on its list. Later rounds must not give those databases again.
    for (let isFirst = true; isFirst || search.homeless.size > 0; isFirst = false) {
      const asked = new Map(isFirst ? this.#sessions : []);
      for (const [database, holders] of search.takeHomeless()) {
        const member = search.nextHolderOf(database, holders);
        if (member === undefined) gathered.unread.push(search.gapOf(database, holders));
        else {
          const own = this.#list(database, holders, member);
          if (!asked.has(member)) asked.set(member, isFirst ? own : new MemberSession(this.#routes, member, 'once'));
          asked.get(member)!.listed.add(database);
        }
      }
      for (const [member, session] of asked) {
        const answer = await this.#fetch(member, session, { ...options, cluster }, search);
        if (answer !== undefined) gathered.answers.push(answer);
      }
    }
    return gathered;
  }

  /** Undefined: the member has failed, or has nothing on its list. The search gets the databases that it has not given. */
  async #fetch<Stored>(
    member: string,
    session: MemberSession,
    options: CaptureOptions<Stored> & { readonly cluster: string },
    search: HolderSearch,
  ): Promise<ChangesAnswer<Stored> | undefined> {
    const lookFurther = (database: string, holders = this.#listings.get(database)!.holders) => {
      this.#unlist(database);
      search.homeless.set(database, holders);
    };
    try {
      const answer = session.listed.size === 0 ? undefined : await session.fetch(options);
      for (const database of answer?.deleted ?? []) this.#unlist(database);
      for (const { elsewhere: database, holders, reason } of answer?.elsewhere ?? []) {
        search.recordRefusal(database, member, reason);
        lookFurther(database, holders);
      }
      return answer;
    } catch (error) {
      if (!(error instanceof NodeAdminRequestError)) throw error;
      search.failures.set(member, error.message);
      for (const database of [...session.listed]) lookFurther(database);
      return undefined;
    }
  }

  #list(database: string, holders: readonly string[], member: string): MemberSession {
    const session = this.#sessions.get(member) ?? new MemberSession(this.#routes, member, 'listed');
    this.#sessions.set(member, session);
    this.#listings.set(database, { holders, session });
    session.listed.add(database);
    session.untold.add(database);
    return session;
  }

  #unlist(database: string): void {
    const session = this.#listings.get(database)?.session;
    this.#listings.delete(database);
    session?.listed.delete(database);
    session?.untold.add(database);
  }
}

/** Remembers during one point which members have failed, and which cannot read a database. */
class HolderSearch {
  /** The databases that need a member, with their holders. */
  readonly homeless = new Map<string, readonly string[]>();
  /** The reasons, by member. */
  readonly failures = new Map<string, string>();
  readonly #refusals = new Map<string, string>();
  readonly #mainNode: string;
  readonly #positions: CaptureOptions<unknown>['positions'];

  constructor(mainNode: string, positions: CaptureOptions<unknown>['positions']) {
    this.#mainNode = mainNode;
    this.#positions = positions;
  }

  recordRefusal(database: string, member: string, reason: string): void {
    this.#refusals.set(`${database} ${member}`, reason);
  }

  takeHomeless(): readonly (readonly [string, readonly string[]])[] {
    const taken = [...this.homeless];
    this.homeless.clear();
    return taken;
  }

  /** The member of the last piece comes first, because only there the position may count. */
  nextHolderOf(database: string, holders: readonly string[]): string | undefined {
    const last = parsePiecePosition(this.#positions.get(database))?.node;
    const left = holders.filter((member) => member !== this.#mainNode && !this.#reasonOf(database, member));
    return left.find((member) => member === last) ?? left[0];
  }

  gapOf(database: string, holders: readonly string[]): BackupMissingData {
    const reasons = holders.flatMap((member) => {
      const reason = this.#reasonOf(database, member);
      return reason === undefined ? [] : `${member}: ${reason}`;
    });
    const what = this.#positions.has(database)
      ? `the changes of ${database} since its last piece`
      : `the database ${database}`;
    return { lacks: [`${what}: No node can read it.`, ...reasons].join(' '), database };
  }

  #reasonOf(database: string, member: string): string | undefined {
    return this.#refusals.get(`${database} ${member}`) ?? this.failures.get(member);
  }
}
