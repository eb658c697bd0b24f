/** The command's end of a session with one member: the cursor, and the positions that the member has not been told yet. */

import type { CaptureScope, PositionUpdate } from '../../../storage/database/backup/changes-protocol.ts';
import { NodeAdminRequestError } from '../../admin/running-node-client.ts';
import { type ChangesAnswer, fetchChangesAnswer } from './changes-answer.ts';
import type { MemberRoutes } from './member-routes.ts';
import type { CaptureOptions } from './pieces.ts';

interface FetchOptions<Stored> extends CaptureOptions<Stored> {
  readonly cluster?: string;
  readonly needsLeader?: boolean;
}

export class MemberSession {
  /** Undefined until the node at `--url` has said its name. */
  member: string | undefined;
  /** The databases that this member is asked for, unless the scope is `all`. */
  readonly listed = new Set<string>();
  /** The databases whose positions go with the next request. The member then looks at them, also if they have not changed. */
  readonly untold = new Set<string>();
  readonly #routes: MemberRoutes;
  readonly #scope: CaptureScope;
  #cursor: string | undefined;

  constructor(routes: MemberRoutes, member: string | undefined, scope: CaptureScope) {
    this.#routes = routes;
    this.member = member;
    this.#scope = scope;
  }

  /** @throws NodeAdminRequestError */
  async fetch<Stored>(options: FetchOptions<Stored>): Promise<ChangesAnswer<Stored>> {
    const answer = await this.#request(options).catch((error: unknown) => {
      const isCursorUnknown = error instanceof NodeAdminRequestError && error.isFromNodeWith(409);
      if (!isCursorUnknown) throw error;
      this.#cursor = undefined;
      return this.#request(options);
    });
    this.member = answer.header.node;
    this.#cursor = answer.header.cursor;
    this.untold.clear();
    // The member counts on its pieces being stored, and has to learn it if they are not.
    for (const { database } of answer.pieces) this.untold.add(database);
    for (const database of answer.deleted) this.untold.add(database);
    return answer;
  }

  #request<Stored>({ cluster, isFull, needsLeader = false, positions, signal, storePiece }: FetchOptions<Stored>) {
    const [cursor, member, scope] = [this.#cursor, this.member, this.#scope];
    const names = cursor !== undefined ? this.untold : scope === 'all' ? positions.keys() : this.listed;
    const updateOf = (name: string): PositionUpdate => {
      if (scope === 'all') return [name, positions.get(name) ?? null];
      return [name, this.listed.has(name) ? (positions.get(name) ?? '') : null];
    };
    const request = { scope, cursor, positions: Array.from(names, updateOf), whole: isFull, needs_leader: needsLeader };
    return this.#routes.call(member, (entry) =>
      fetchChangesAnswer(entry, { member, cluster, request, signal, storePiece }),
    );
  }
}
