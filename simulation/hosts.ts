/**
 * The addresses of nodes, and how nodes find each other after one of them has moved.
 *
 *     n2 stops, and starts at another address    n2 ──► n1 "I am at n2:2"    n1 tries both ──► finds n2; the log gets the new address
 *
 * Production code stores a node's knowledge of addresses, and so decides which address it tries next. The operator follows
 * docs/operating/members.md: one node moves at a time, and before the next one does, `--peers` has the new address of the last. Nodes
 * read that option when they start.
 */

import { NodeAddressBook } from '../src/replication/cluster/address-book.ts';
import { nodeNameOfNodeId } from '../src/replication/log/group/node-id.ts';
import type { RaftMembership } from '../src/replication/log/group/raft/log-entry.ts';
import { choosePeerUrlToDial } from '../src/replication/peers/dialled-address.ts';
import type { Canary } from './canaries.ts';

interface Link {
  readonly url: string;
  reportedUrl: string | undefined;
  failures: number;
  /** The address at which the peer was reached. */
  upAt: string | undefined;
}

/** The addresses and links that one run of a node knows. */
interface Book {
  readonly addresses: NodeAddressBook;
  readonly links: Map<string, Link>;
  membership: RaftMembership | undefined;
}

export class SimulatedAddresses {
  readonly #urls: Map<string, string>;
  readonly #canary: Canary;
  readonly #books = new Map<string, Book>();
  /** The addresses in `--peers`. */
  #told: ReadonlyMap<string, string>;
  #moves = 0;

  constructor(names: readonly string[], canary: Canary) {
    this.#urls = new Map(names.map((name) => [name, `http://${name}:1`]));
    this.#told = new Map(this.#urls);
    this.#canary = canary;
  }

  urlOf(name: string): string | undefined {
    return this.#urls.get(name);
  }

  /** Moves a node that is down. */
  move(name: string): void {
    this.#told = new Map(this.#urls);
    this.#moves += 1;
    this.#urls.set(name, `http://${name}:${1 + this.#moves}`);
  }

  start(name: string): void {
    const fixed = [...this.#told].flatMap(([peer, url]) => (peer === name ? [] : [{ name: peer, url }]));
    const addresses = new NodeAddressBook({ self: name, url: this.urlOf(name), fixed, learned: [] });
    this.#books.set(name, { addresses, links: new Map(), membership: undefined });
    // All streams to its last process have ended, however soon it is back. A node that opens a new one reports its address
    // again.
    for (const { links } of this.#books.values()) {
      const link = links.get(name);
      if (link !== undefined) link.upAt = undefined;
    }
  }

  setMembers(name: string, membership: RaftMembership | undefined): void {
    const book = this.#books.get(name);
    if (book === undefined || membership === undefined || book.membership === membership) return;
    book.membership = membership;
    book.addresses.setMembers(membership.members.map((member) => ({ ...member, name: nodeNameOfNodeId(member.id) })));
  }

  /** Whether `from` has a stream to `to`, or gets one now. It tries once for each message. */
  reach(from: string, to: string, listens: (name: string) => boolean): boolean {
    const book = this.#books.get(from);
    const link = book && linkTo(book, to);
    if (book === undefined || link === undefined) return false;
    const isThere = (url: string) => this.urlOf(to) === url && listens(to);
    if (link.upAt !== undefined && isThere(link.upAt)) return true;
    const url = link.upAt ?? choosePeerUrlToDial(link);
    link.upAt = undefined;
    if (!isThere(url)) {
      link.failures += 1;
      return false;
    }
    link.upAt = url;
    link.failures = 0;
    if (url !== link.url) book.addresses.recordMovedPeer({ name: to, url });
    this.#tell(to, from);
    return true;
  }

  /** A node that opens a stream reports its address. */
  #tell(to: string, from: string): void {
    const book = this.#books.get(to);
    const link = book && linkTo(book, from);
    if (link !== undefined && this.#canary.ignoresNewAddresses !== true) link.reportedUrl = this.urlOf(from);
  }
}

/** Returns the link to a peer, and replaces it when the known address changes. */
function linkTo({ addresses, links }: Book, peer: string): Link | undefined {
  const url = addresses.urlOfPeer(peer);
  const present = links.get(peer);
  if (url === undefined || present?.url === url) return present;
  const link = { url, reportedUrl: undefined, failures: 0, upAt: undefined };
  links.set(peer, link);
  return link;
}
