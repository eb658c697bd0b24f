/**
 * Knows the release of each member, also of one that is down. Every feature that an older node would harm asks here.
 *
 * 1. A node changes its release only by a restart, which ends its links. So each node asks a peer once for each link, and the answer
 *    is certain while that link lasts.
 * 2. The leader records the answers in the cluster's log (release-record.ts), so they outlast restarts and changes of the leader.
 * 3. Without a link, the earlier of the recorded release and this node's last answer counts. Either may be outdated: a leader
 *    before 0.6.0 records nothing, and this node may have been cut off.
 */

import { isDeepStrictEqual } from 'node:util';
import { isUnknownPeerRequestMessage } from '../../core/errors/error-messages.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask, type NextTaskRun } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { isEarlierRelease, packageVersion } from '../../core/runtime/version.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { RaftGroup } from '../log/group/raft-group.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import { json } from '../peers/json-shapes.ts';
import { type PeerLinkState, PeerRequestError } from '../peers/peer-link.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { declarePeerRequest, type PeerRequester, sendPeerRequest } from '../peers/typed-requests.ts';
import { type ReleaseRecord, readReleaseRecord, writeReleaseRecord } from './release-record.ts';

const releasePeerRequest = declarePeerRequest('release', {
  request: json.object({}),
  /** A node of 0.5.0 names no release, and earlier ones do not know the request. */
  response: json.object({ release: json.string.optional() }),
  timeoutMs: 5_000,
});

const retryMs = 1_000;

export interface MemberReleasesContext {
  readonly self: string;
  readonly clock: Clock;
  readonly log: Logger;
  readonly databases: Databases;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: PeerRequester & Pick<PeerTransport, 'linkState'>;
  readonly linkListeners: Set<() => void>;
  /** They include the nodes that wait to be admitted, so a new member's release is known from its first moment. */
  readonly peers: () => readonly string[];
  readonly group: () => Pick<RaftGroup, 'status' | 'onChange'>;
}

interface ReleaseAnswer {
  readonly release: string;
  /** Tells the link on which the answer came from later ones. */
  readonly linkedSinceMs: number | undefined;
}

export class MemberReleases {
  readonly #context: MemberReleasesContext;
  readonly #task: BackgroundTask;
  readonly #answers = new Map<string, ReleaseAnswer>();
  /** Outlasts a deletion of `_users`, so that the leader can write it again. */
  #record: ReleaseRecord = {};
  #stopListening: readonly (() => void)[] = [];

  constructor(context: MemberReleasesContext) {
    const { clock, inbox, log } = context;
    this.#context = context;
    this.#task = new BackgroundTask({
      clock,
      run: () => this.#run(),
      onFailure: (err) =>
        log[err instanceof TercetError ? 'info' : 'error'](
          { err },
          'the releases of the members were not recorded yet',
        ),
      backoff: { firstMs: retryMs, maxMs: 60 * retryMs },
    });
    inbox.handleRequest(releasePeerRequest, () => ({ release: packageVersion }));
  }

  start(): void {
    const { databases, group, linkListeners } = this.#context;
    const wake = () => this.#task.wakeSoon();
    const onChange = (name: string) => name === '_users' && wake();
    linkListeners.add(wake);
    this.#stopListening = [group().onChange(wake), databases.onCommit(onChange), databases.follow(onChange)];
    this.#task.wake();
  }

  /** Does not wait for a run, which may itself wait for a majority. */
  close(): void {
    for (const stop of this.#stopListening) stop();
    void this.#task.close();
  }

  /** Undefined: neither this node nor a leader has heard the node's release. */
  releaseOf(node: string): string | undefined {
    const { self, transport } = this.#context;
    if (node === self) return packageVersion;
    return this.#releaseOnLink(node, transport.linkState(node)) ?? this.#rememberedReleaseOf(node);
  }

  /** Undefined: the node's release is unknown. */
  runsAtLeast(node: string, release: string): boolean | undefined {
    const known = this.releaseOf(node);
    return known === undefined ? undefined : !isEarlierRelease(known, release);
  }

  /** Waits for the answers of peers that have just been linked, because they may have come back with another release. */
  async refresh(): Promise<void> {
    await Promise.all(this.#context.peers().map((peer) => this.#learn(peer)));
  }

  #releaseOnLink(peer: string, link: PeerLinkState): string | undefined {
    const answer = this.#answers.get(peer);
    const isAnswered = link.kind === 'up' && link.sinceMs === answer?.linkedSinceMs;
    return releaseShownByHandshake(link) ?? (isAnswered ? answer.release : undefined);
  }

  /** Rule 3. */
  #rememberedReleaseOf(peer: string): string | undefined {
    const { databases, group } = this.#context;
    const { members } = group().status();
    const member = members.find(({ name }) => name === peer);
    const recorded = member && (readReleaseRecord(databases) ?? this.#record)[member.id];
    const heard = this.#answers.get(peer)?.release;
    return heard === undefined || (recorded !== undefined && isEarlierRelease(recorded, heard)) ? recorded : heard;
  }

  /** False: the peer is linked, and has not answered. */
  async #learn(peer: string): Promise<boolean> {
    const { log, transport } = this.#context;
    const link = transport.linkState(peer);
    const release = this.#releaseOnLink(peer, link) ?? (link.kind === 'up' ? await this.#ask(peer) : undefined);
    if (release === undefined || this.#task.isClosed) return link.kind !== 'up';
    const before = this.#answers.get(peer)?.release ?? this.#rememberedReleaseOf(peer);
    if (before !== undefined && isEarlierRelease(release, before))
      log.warn({ peer, release, before }, 'a peer has gone back to an earlier release, which may lack features in use');
    this.#answers.set(peer, { release, linkedSinceMs: link.kind === 'up' ? link.sinceMs : undefined });
    return true;
  }

  async #ask(peer: string): Promise<string | undefined> {
    try {
      return (await sendPeerRequest(this.#context.transport, peer, releasePeerRequest, {})).release ?? '0.5.0';
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      // A busy peer of any release refuses too.
      return error.kind === 'refused' && isUnknownPeerRequestMessage(error.message) ? '0.4.0' : undefined;
    }
  }

  async #run(): Promise<NextTaskRun | undefined> {
    const { databases, group, peers } = this.#context;
    const learned = await Promise.all(peers().map((peer) => this.#learn(peer)));
    if (this.#task.isClosed) return undefined;
    const stored = readReleaseRecord(databases);
    this.#record = stored ?? this.#record;
    const { leaderReady, members } = group().status();
    if (leaderReady && members.length > 1 && databases.has('_users')) {
      const known = members.map(({ id, name }) => [id, this.releaseOf(name)]).filter(([, release]) => release);
      const record = Object.fromEntries(known);
      if (!isDeepStrictEqual(record, stored)) await writeReleaseRecord(databases, record);
    }
    return learned.includes(false) ? { afterMs: retryMs } : undefined;
  }
}

/** See peers/peer-versions.ts. */
function releaseShownByHandshake(link: PeerLinkState): string | undefined {
  if (link.kind === 'up') return link.isOldest === true ? '0.3.0' : undefined;
  return link.kind === 'down' && link.isTooOld === true ? '0.1.0' : undefined;
}
