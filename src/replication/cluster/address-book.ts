/**
 * Maps the names of the cluster's nodes to their URLs. Several sources name addresses; for each node the first of these
 * that knows it counts:
 *
 *   1. `--peers`, as an operator gave it to this node
 *   2. the members of the group
 *   3. nodes that the group is about to take in
 *   4. nodes that a forced membership left behind, which could not find the group again otherwise
 *   5. the cluster that this node was told to join, until it is a member, and unknown nodes that dial this one and may be its leader.
 *      A member keeps that address until the group has one for it
 *
 * A node may answer at an address of its own that none of these sources has. That one then counts until this node restarts.
 *
 *   n1   --peers n1=…, n2=…      n2: from there, wherever the group believes it to be
 *        members n1, n2, n4=…    n4: from the log, so also after a restart
 *
 * The stream between nodes, the replicator's links and forwarded requests all use this one address book.
 */

import type { PeerNode } from '../../core/config/config.ts';

export interface NodeAddressBookOptions {
  readonly self: string;
  /** The URL of this node; undefined if it is only known once the node listens. */
  readonly url: string | undefined;
  /** The other nodes that an operator named (`--peers`). */
  readonly fixed: readonly PeerNode[];
  /** The nodes of the cluster that this node was told to join (`--join`). */
  readonly learned: readonly PeerNode[];
}

export interface PeerAddressChanges {
  /** New peers, and peers whose address has changed. */
  readonly added: readonly PeerNode[];
  /** Peers that are gone, with their last addresses. */
  readonly removed: readonly PeerNode[];
}

interface KnownMember {
  readonly name: string;
  readonly url?: string | undefined;
  readonly kind?: 'voter' | 'learner' | 'witness';
}

type Listener = (change: PeerAddressChanges) => void;

export class NodeAddressBook {
  readonly #self: string;
  readonly #fixed: ReadonlyMap<string, string>;
  readonly #learned: Map<string, string>;
  readonly #listeners = new Set<Listener>();
  readonly #invited = new Map<string, string>();
  readonly #moved = new Map<string, string>();
  #members: ReadonlyMap<string, string> = new Map();
  #leftBehind: ReadonlyMap<string, string> = new Map();
  #memberNames: readonly string[] = [];
  #expected: readonly string[] = [];
  #replicaNodes: readonly string[] = [];
  #ownUrl: string | undefined;
  /** Whether this node was told to join a cluster, and has not been among its members since it started. */
  #isJoining: boolean;
  #known: ReadonlyMap<string, string>;

  constructor({ self, url, fixed, learned }: NodeAddressBookOptions) {
    this.#self = self;
    this.#ownUrl = url;
    this.#fixed = urlsByName(fixed);
    this.#learned = urlsByName(learned);
    this.#isJoining = learned.length > 0;
    this.#known = this.#computeKnown();
  }

  urlOf(name: string): string | undefined {
    return name === this.#self ? this.#ownUrl : this.urlOfPeer(name);
  }

  /** Undefined for an unknown node, and for this node itself. */
  urlOfPeer(name: string): string | undefined {
    return this.#known.get(name);
  }

  /** The address that an operator gave. The group may know an old one for a node that a forced membership left behind. */
  operatorGivenUrlOf(name: string): string | undefined {
    return this.#fixed.get(name) ?? this.#invited.get(name);
  }

  peers(): readonly PeerNode[] {
    return [...this.#known].map(([name, url]) => ({ name, url }));
  }

  /** Calls `listener` after every change, until the returned function is called. */
  onChange(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Sets the address at which this node listens, unless an operator named another one for it. */
  setListeningUrl(url: string): void {
    this.#ownUrl ??= url;
  }

  /** Names of the members that keep documents, this node included. The array is a new one only after these members changed. */
  replicaNodes(): readonly string[] {
    return this.#replicaNodes;
  }

  setMembers(members: readonly KnownMember[], leftBehind: readonly KnownMember[] = []): void {
    const names = members.filter(({ kind }) => kind !== 'witness').map(({ name }) => name);
    if (names.join() !== this.#replicaNodes.join()) this.#replicaNodes = names;
    this.#members = urlsByName(members);
    this.#memberNames = members.map(({ name }) => name);
    if (this.#memberNames.includes(this.#self)) this.#isJoining = false;
    this.#leftBehind = urlsByName(leftBehind);
    for (const { name } of members) this.#invited.delete(name);
    this.#refresh();
  }

  /** Makes a node reachable that is about to become a member. */
  invite({ name, url }: PeerNode): void {
    this.#invited.set(name, url);
    this.#refresh();
  }

  /** Sets the names of members of which this node has heard from other members, and which its own log may still lack. */
  expectMembers(names: readonly string[]): void {
    this.#expected = names;
    this.#refresh();
  }

  /** Records an unknown node that has dialled this one and has proved the secret. It becomes a peer if it may be the leader. */
  recordInboundPeer({ name, url }: PeerNode): void {
    if (!this.#mayBeMember(name)) return;
    this.#learned.set(name, url);
    this.#refresh();
  }

  /** The node answers at this address, and not where it was believed to be. */
  recordMovedPeer({ name, url }: PeerNode): void {
    this.#moved.set(name, url);
    this.#refresh();
  }

  withdrawInvitation(name: string): void {
    this.#invited.delete(name);
    this.#refresh();
  }

  /** A joining node cannot tell: the node at `--join` may have known only some members, and the members may have changed since. */
  #mayBeMember(name: string): boolean {
    return this.#isJoining || this.#memberNames.includes(name) || this.#expected.includes(name);
  }

  #computeKnown(): ReadonlyMap<string, string> {
    // A founder logs its address after the entry that takes the second node in. That node must not refuse its leader in between.
    const learned = [...this.#learned].filter(([name]) => this.#mayBeMember(name));
    const known = new Map([...learned, ...this.#leftBehind, ...this.#invited, ...this.#members, ...this.#fixed]);
    for (const [name, url] of this.#moved) if (known.has(name)) known.set(name, url);
    known.delete(this.#self);
    return known;
  }

  #refresh(): void {
    const before = this.#known;
    const now = this.#computeKnown();
    this.#known = now;
    const added = [...now].filter(([name, url]) => before.get(name) !== url).map(peerOf);
    const removed = [...before].filter(([name]) => !now.has(name)).map(peerOf);
    if (added.length === 0 && removed.length === 0) return;
    for (const listener of [...this.#listeners]) listener({ added, removed });
  }
}

function urlsByName(nodes: readonly KnownMember[]): Map<string, string> {
  return new Map(nodes.flatMap(({ name, url }) => (url === undefined ? [] : [[name, url]])));
}

function peerOf([name, url]: readonly [string, string]): PeerNode {
  return { name, url };
}
