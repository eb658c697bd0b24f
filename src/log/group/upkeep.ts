/**
 * Repeats these tasks until they are done, one round after the other and never two at once:
 *
 *     no group known      found one, or find out which there is
 *     no replica          begin again when the disk takes writes
 *     waits to be in      ask the leader to be taken in one step further
 *     hears no leader     ask the others who the members are, and whether this node is still one
 *     at another address  tell the others
 *     misses a peer       ask whether that peer is in another group
 *     otherwise           hand recovered entries over, and truncate the log where all members have it
 */

import { messages } from '../../peers/messages.ts';
import { BackgroundTask } from '../../runtime/background-task.ts';
import type { GroupCaller } from './caller.ts';
import { decideFounding, type GroupRecord, settled } from './founding.ts';
import type { GroupHome } from './home.ts';
import { moveToAnnounce } from './moved-member.ts';
import { nameOf } from './node-id.ts';
import { asIndex } from './raft/entry.ts';
import { isMembershipCommitted, membershipOf } from './raft/log-changes.ts';
import type { GroupReplica } from './replica.ts';
import { type Split, SplitWatch } from './split.ts';
import { encodeThrough, LogMeter, truncatableThrough } from './truncation.ts';

/** A resting group has a round every half second, on the beat of the node's other work. */
const restingFactor = 2.5;

export class GroupUpkeep extends BackgroundTask {
  readonly #home: GroupHome;
  readonly #caller: GroupCaller;
  readonly #meter = new LogMeter();
  readonly #splits: SplitWatch;
  #lastTrouble = '';

  constructor(home: GroupHome, caller: GroupCaller) {
    const { askMembership, clock, log, self } = home.options;
    const { retryMs } = home.settings;
    super({
      clock,
      run: () => this.#evaluate(),
      onFailure: (cause) => this.#report('the group cannot go on yet', cause),
      pace: () => (home.replica?.isResting ? { beatMs: restingFactor * retryMs } : { afterMs: retryMs }),
    });
    this.#home = home;
    this.#caller = caller;
    this.#splits = new SplitWatch({
      self,
      log,
      now: () => clock.monotonic(),
      pauseMs: home.settings.askRemovalMs,
      ask: askMembership,
    });
  }

  get split(): Split | undefined {
    return this.#splits.split;
  }

  async #evaluate(): Promise<void> {
    const { record, replica, options } = this.#home;
    if (record === undefined) return this.#findGroup();
    if (replica === undefined) {
      if (this.#home.mayOpen && options.store.health().kind === 'writable') await this.#home.open();
      return;
    }
    await this.#join(replica, record);
    if (this.#home.standing().leader !== undefined) {
      this.#home.removal.forget();
      await this.#home.recovered.offer();
    } else await this.#askForMembers(replica, record);
    if (!this.isClosed) this.#truncate(replica);
    await this.#askWhetherSplit(record);
  }

  async #findGroup(): Promise<void> {
    const { id, options } = this.#home;
    const { names } = this.#caller;
    const answers = await Promise.all(this.#home.others().map((peer) => this.#caller.hello(peer)));
    if (this.isClosed) return;
    const hellos = answers.filter((hello) => hello !== undefined);
    this.#splits.greeted(hellos);
    const { mayFound = true } = options;
    const decision = decideFounding({ self: id, names, hellos, mayFound });
    if (decision.kind === 'wait') this.#report(`no group yet: ${decision.reason}`);
    else await this.#home.adopt(decision.record);
  }

  /**
   * A node that an operator removed stays out. A node that a forced membership left behind comes back as the kind of member that
   * it was.
   */
  async #join(replica: GroupReplica, record: GroupRecord): Promise<void> {
    const { id, options } = this.#home;
    const { fencedOut, leftBehind = [], members } = this.#home.status();
    const member = members.find((each) => each.id === id);
    if (fencedOut && member?.kind === 'witness') {
      // The log of this witness is that of the side that was given up. As a member it would count, but could confirm nothing.
      this.#report(
        'it cannot be taken in again',
        'the group went on without this witness: start it with an empty data directory',
      );
      return;
    }
    const known = [...members, ...leftBehind];
    const hasOldDisk = known.some((each) => each.id !== id && each.name === options.self);
    const isIn = member !== undefined && member.kind !== 'learner' && !hasOldDisk && !fencedOut;
    // The next leader may take back a step that is not committed, and this node has to ask for it again then.
    const isFinal = isMembershipCommitted(replica.raft);
    if (member !== undefined && !fencedOut) await this.#announce(replica);
    const lacksVote = options.promotesAll === true && member?.kind === 'learner';
    if (isIn || !(record.isJoining || fencedOut || lacksVote)) {
      if (record.isJoining && isFinal) await this.#home.changeRecord(settled(record));
      return;
    }
    const was = fencedOut ? member?.kind : record.was;
    const isNews = !record.isJoining || was !== record.was;
    if (isNews) await this.#home.changeRecord({ ...record, isJoining: true, ...(was && { was }) });
    const joining = { id, url: options.urlOf?.(options.self), was };
    const answer = await this.#caller.askLeader({ op: 'join', joining });
    const outcome = answer?.kind === 'change' ? answer.outcome : undefined;
    if (outcome === 'no_majority')
      this.#report('this node gets its vote once the group can do without it: another node is missing');
    // A learner that is to stay a learner has arrived.
    const hasArrived = outcome === 'already_so' && !lacksVote;
    // The node was taken in, and removed again before it asked for the next step.
    const wasRemoved = outcome === 'no_such_member' && this.#home.committedMembership() !== undefined;
    if (hasArrived || wasRemoved) await this.#home.changeRecord(settled(record));
  }

  async #askForMembers(replica: GroupReplica, { founders }: GroupRecord): Promise<void> {
    const { log, onNewerMembers } = this.#home.options;
    const before = this.#home.standing().removal;
    await this.#home.removal.evaluate(founders);
    const newer = this.#home.removal.newerMembers(replica.raft);
    if (newer !== undefined) onNewerMembers?.(newer.map(nameOf));
    const { removal } = this.#home.standing();
    if (removal !== undefined && before === undefined) log.warn(removal, 'this node was removed from the group');
    this.#home.announce();
  }

  /**
   * An operator named these peers, but they are no members. They may be about to join, or may belong to another group and never
   * will.
   */
  async #askWhetherSplit(record: GroupRecord): Promise<void> {
    const { members } = this.#home.status();
    const isMember = (name: string) => members.some((member) => member.name === name);
    if (members.length === 0 || this.isClosed) return;
    await this.#splits.evaluate(
      record,
      this.#home.options.peers.filter((name) => !isMember(name)),
    );
  }

  /** Tells the others where to reach this member. A member alone has no other to tell. */
  async #announce({ raft }: GroupReplica): Promise<void> {
    const { id, options } = this.#home;
    const change = moveToAnnounce(membershipOf(raft), { id, url: options.urlOf?.(options.self) });
    if (change !== undefined) await this.#caller.askLeader({ op: 'change', change });
  }

  #truncate(replica: GroupReplica): void {
    const { transport } = this.#home.options;
    const { raft, appliedIndex } = replica;
    const through = truncatableThrough(raft, appliedIndex, this.#home.settings, this.#meter);
    if (through === undefined) return;
    replica.request({ kind: 'truncate_prefix', through: asIndex(through) });
    for (const { id } of membershipOf(raft)?.members ?? []) {
      if (id !== this.#home.id) transport.send(nameOf(id), messages.groupTruncate.kind, encodeThrough(through));
    }
  }

  /** A failure that repeats itself is logged once. */
  #report(what: string, cause?: unknown): void {
    const trouble = `${what} ${String(cause ?? '')}`;
    if (trouble !== this.#lastTrouble) {
      if (cause === undefined) this.#home.options.log.info({}, what);
      else this.#home.options.log.warn({ err: cause }, what);
    }
    this.#lastTrouble = trouble;
  }
}
