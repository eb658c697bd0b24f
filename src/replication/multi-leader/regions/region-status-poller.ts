/** Polls all other nodes each second for their region, Raft group and leader. `RegionManager` acts on the answers. */

import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { type CommittedMembership, committedMembershipShape } from '../../log/group/removal.ts';
import type { PeerInbox } from '../../peers/inbox.ts';
import { json } from '../../peers/json-shapes.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { declarePeerRequest, trySendPeerRequest } from '../../peers/typed-requests.ts';
import type { RegionStatus } from '../core/region-formation.ts';

const pollMs = 1_000;

const [text, flag] = [json.string.optional(), json.boolean.optional()];
const regionStatusPeerRequest = declarePeerRequest('regionStatus', {
  request: json.object({ op: json.oneOf('standing', 'membership') }),
  /** The response to `standing` (a key of the format) is a RegionStatus, and the other one has only `membership`. */
  response: json.object({
    region: text,
    group: text,
    id: text,
    leader: text,
    topology: text,
    passesOn: flag,
    isEmpty: flag,
    members: json.strings.optional(),
    membership: committedMembershipShape.optional(),
  }),
  timeoutMs: 2_000,
});

export interface RegionStatusPollerContext {
  readonly inbox: PeerInbox;
  readonly transport: Pick<PeerTransport, 'request' | 'reportMalformed' | 'linkState'>;
  readonly peers: () => readonly { readonly name: string }[];
  readonly own: () => RegionStatus;
  readonly membership: () => CommittedMembership | undefined;
  readonly clock: Clock;
  /** Called after each poll. */
  readonly onRound: () => Promise<void>;
  readonly onDefect: (error: unknown) => void;
}

export class RegionStatusPoller extends BackgroundTask {
  readonly #context: RegionStatusPollerContext;
  /** The last answer of each node. */
  readonly #known = new Map<string, RegionStatus>();
  /** Nodes that answered in the last round. */
  #present: ReadonlySet<string> = new Set();
  /** When each node that does not answer was first asked in vain, by the monotonic clock. */
  #silentSince: ReadonlyMap<string, number> = new Map();

  constructor(context: RegionStatusPollerContext) {
    const { clock, onDefect } = context;
    super({ clock, run: () => this.#pollAll(), onFailure: onDefect, pace: { beatMs: pollMs } });
    this.#context = context;
    // A node of release 0.3.0 uses session positions (`readsMarks`), and `_revs_limit`, only if its whole region says
    // that it reads them.
    context.inbox.handleRequest(regionStatusPeerRequest, (_, { op }) =>
      op === 'standing'
        ? { ...context.own(), readsMarks: true, readsLimit: true }
        : { membership: context.membership() },
    );
  }

  /** Every other node of the cluster; undefined for one that has not answered yet. */
  others(): ReadonlyMap<string, RegionStatus | undefined> {
    return new Map(this.#context.peers().map(({ name }) => [name, this.#known.get(name)]));
  }

  isPresent(name: string): boolean {
    return this.#present.has(name);
  }

  /** For how long the node has left requests unanswered; 0 if it answered the last one. */
  silentMs(name: string): number {
    const since = this.#silentSince.get(name);
    return since === undefined ? 0 : this.#context.clock.monotonic() - since;
  }

  /** The members of the region's group as that node knows them. Never rejects. */
  async membershipAt(peer: string): Promise<CommittedMembership | undefined> {
    return (await this.#request(peer, 'membership'))?.membership;
  }

  async #pollAll(): Promise<void> {
    const present = new Set<string>();
    const requestedAt = this.#context.clock.monotonic();
    await Promise.all(
      this.#context.peers().map(async ({ name }) => {
        const response = await this.#request(name, 'standing');
        if (response === undefined) return;
        const { group, id, isEmpty = false, leader, members = [], passesOn = false, region, topology } = response;
        this.#known.set(name, { region, group, id, leader, topology, passesOn, isEmpty, members });
        present.add(name);
      }),
    );
    // A silent node may have taken documents since its last answer.
    for (const [name, status] of this.#known)
      if (!present.has(name) && status.isEmpty === true) this.#known.set(name, { ...status, isEmpty: false });
    this.#present = present;
    const silent = this.#context.peers().filter(({ name }) => !present.has(name));
    this.#silentSince = new Map(silent.map(({ name }) => [name, this.#silentSince.get(name) ?? requestedAt]));
    if (!this.isClosed) await this.#context.onRound();
  }

  /** Undefined: the peer does not answer. */
  #request(peer: string, op: 'standing' | 'membership') {
    return trySendPeerRequest(this.#context.transport, peer, regionStatusPeerRequest, { op });
  }
}
