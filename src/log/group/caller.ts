/** Asks other nodes of the cluster, and answers them. Questions about the whole group go to its leader. */

import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { requestPeer, serveRequest } from '../../peers/typed-requests.ts';
import { pause } from '../../runtime/pause.ts';
import {
  type CallAnswer,
  type GroupCall,
  groupCallMessage,
  type Hello,
  type Joining,
  type RequestedChange,
} from './calls.ts';
import type { GroupHome } from './home.ts';
import { type Arrivals, nextJoiningStep } from './joining.ts';
import { nameOf } from './node-id.ts';
import type { MembershipOutcome } from './raft/events.ts';
import { lastPosition } from './raft/log.ts';

const helloMsMax = 1_000;
const patienceMsMax = 3_000;
/** Outcomes after which nothing was done, and another attempt may soon succeed. */
const passing: readonly MembershipOutcome[] = ['not_leader', 'not_ready', 'transferring', 'change_in_progress'];

export class GroupCaller {
  readonly #home: GroupHome;
  readonly #names: readonly string[];
  readonly #asked = new Map<string, Joining>();
  /** Since when a node that has caught up waits for its vote, by the monotonic clock. */
  #waitingSince: number | undefined;
  #mayGreet = true;

  constructor(home: GroupHome) {
    const { self, peers } = home.options;
    this.#home = home;
    this.#names = [self, ...peers].sort();
  }

  /** All nodes, this one included, in order. */
  get names(): readonly string[] {
    return this.#names;
  }

  /** Undefined: the node does not answer, or has no answer yet. */
  async hello(peer: string): Promise<Hello | undefined> {
    const answer = await this.#ask(peer, { op: 'hello' }, helloMsMax);
    if (answer?.kind !== 'hello') return undefined;
    // This node must not say any more that it knows no group, even before it has written the group down. The asker might found
    // another one.
    if (answer.hello.founders !== undefined && this.#home.record === undefined) this.#mayGreet = false;
    return answer.hello;
  }

  /** Undefined: no leader could be reached. */
  async askLeader(call: GroupCall): Promise<CallAnswer | undefined> {
    const own = await this.#answer(call);
    if (own.kind !== 'elsewhere') return own;
    const { self } = this.#home.options;
    const { leader } = this.#home.standing();
    for (const peer of leader === undefined || leader === self ? this.#home.others() : [leader]) {
      const answer = await this.#ask(peer, call);
      if (answer !== undefined && answer.kind !== 'elsewhere') return answer;
    }
    return undefined;
  }

  /** Asks again for a moment while a new leader begins its term, or another change is still under way. */
  async changeMembers(change: RequestedChange, alsoPassing?: MembershipOutcome): Promise<MembershipOutcome> {
    const { options, settings } = this.#home;
    const deadline = options.clock.monotonic() + patienceMsMax;
    for (;;) {
      const answer = await this.askLeader({ op: 'change', change });
      const outcome = answer?.kind === 'change' ? answer.outcome : 'not_leader';
      const mayPass = passing.includes(outcome) || outcome === alsoPassing;
      if (!mayPass || options.clock.monotonic() >= deadline) return outcome;
      await pause(options.clock, settings.retryMs);
    }
  }

  serve(from: string, bytes: Uint8Array): Promise<Uint8Array> {
    return serveRequest(groupCallMessage, { bytes, from }, (call) => this.#answer(call));
  }

  async #ask(peer: string, call: GroupCall, timeoutMs?: number): Promise<CallAnswer | undefined> {
    try {
      return await requestPeer(this.#home.options.transport, peer, groupCallMessage, call, timeoutMs);
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      const mayBeDone = call.op === 'change' && error.delivery === 'unknown';
      return mayBeDone ? { kind: 'change', outcome: 'unknown' } : undefined;
    }
  }

  async #answer(call: GroupCall): Promise<CallAnswer> {
    const { desk, replica } = this.#home;
    if (call.op === 'hello') return { kind: 'hello', hello: this.#ownHello() };
    if (call.op === 'join') return this.#join(call.joining);
    if (replica?.raft.role.kind !== 'leader') return { kind: 'elsewhere' };
    switch (call.op) {
      case 'transfer':
        return { kind: 'transfer', outcome: await desk.transfer(call.to) };
      case 'change':
        return { kind: 'change', outcome: await desk.change(call.change) };
    }
  }

  #ownHello(): Hello {
    const { id, record, replica } = this.#home;
    if (record === undefined && !this.#mayGreet) throw new PeerRefusal('it is about to belong to a group');
    const last = replica === undefined ? undefined : lastPosition(replica.raft.log);
    return { id, names: this.#names, founders: record?.founders, last };
  }

  async #join(joining: Joining): Promise<CallAnswer> {
    const { replica, desk, options } = this.#home;
    this.#asked.set(nameOf(joining.id), joining);
    const step = replica === undefined ? 'not_leader' : nextJoiningStep(replica.raft, joining, this.#arrivals());
    if (step === 'no_majority') this.#waitingSince ??= options.clock.monotonic();
    else if (typeof step === 'object' || step === 'not_leader') this.#waitingSince = undefined;
    if (step === 'not_leader') return { kind: 'elsewhere' };
    return { kind: 'change', outcome: typeof step === 'string' ? step : await desk.change(step) };
  }

  #arrivals(): Arrivals {
    const { arriving, clock, isExpected, mayFound, peers, promotesAll } = this.#home.options;
    // A node that may not found a group was given no names by an operator. It has only learned which nodes there are, and not
    // what they are to be.
    const named = mayFound === false ? [] : peers;
    const waitedMs = this.#waitingSince === undefined ? 0 : clock.monotonic() - this.#waitingSince;
    const awaitsAbsent = arriving === undefined && waitedMs < this.#home.settings.absentThirdMsMax;
    return {
      isExpected: isExpected ?? ((name) => named.includes(name)),
      asked: this.#asked,
      announced: arriving?.() ?? (awaitsAbsent ? named : []),
      awaitsAbsent,
      promotesAll,
    };
  }
}
