/**
 * Resolves host names for connections to peers and to remote ends of replications, so that a slow DNS lookup of one
 * name delays no other one.
 *
 * `dns.lookup` runs in libuv's pool, which lets two lookups run at once by default, and cannot cancel any. A lookup of a dead peer may
 * take 20 seconds. If each attempt to connect began one, they would fill the queue, and no living peer could be reached any more.
 *
 * 1. A name has at most one lookup at a time. All connections that need the name share it.
 * 2. Names whose last lookup failed slowly take turns, so any number of them leaves a thread for the other names.
 * 3. A connection waits only a moment for a name whose last lookup has succeeded, and then takes those addresses. This covers the time
 *    in which the first slow lookups of two names fill the pool.
 */

import dns, { type LookupAddress, type LookupOptions } from 'node:dns';
import type { LookupFunction } from 'node:net';
import type { Clock } from './ports.ts';
import { systemClock } from './system-clock.ts';
import { awaitWithTimeout } from './timeouts.ts';

/** Well below the time for which a node waits for a connection to a peer. */
export const slowDnsLookupMs = 250;
/** Replications may name any number of servers. */
const namesMax = 1_000;

type Addresses = readonly LookupAddress[];
/** Gives at least one address, or rejects. */
export type DnsResolver = (name: string, options: LookupOptions) => Promise<Addresses>;

type LastLookup = { readonly kind: 'found'; readonly addresses: Addresses } | { readonly kind: 'failed_slowly' };

/** Puts the three rules above in front of a resolver. */
export function createSharedDnsResolver(resolve: DnsResolver, clock: Clock): DnsResolver {
  const running = new Map<string, Promise<Addresses>>();
  /** The oldest one first. A lookup that failed at once leaves no entry. */
  const lastLookups = new Map<string, LastLookup>();
  let slowLookupQueue: Promise<unknown> = Promise.resolve();

  async function lookUp(name: string, options: LookupOptions): Promise<Addresses> {
    const begunMs = clock.monotonic();
    lastLookups.delete(name);
    if (lastLookups.size >= namesMax) lastLookups.delete(lastLookups.keys().next().value!);
    try {
      const addresses = await resolve(name, options);
      lastLookups.set(name, { kind: 'found', addresses });
      return addresses;
    } catch (error) {
      if (clock.monotonic() - begunMs >= slowDnsLookupMs) lastLookups.set(name, { kind: 'failed_slowly' });
      throw error;
    }
  }

  function begin(name: string, options: LookupOptions): Promise<Addresses> {
    const last = lastLookups.get(name);
    const isQueued = last?.kind === 'failed_slowly';
    const lookup = isQueued ? slowLookupQueue.then(() => lookUp(name, options)) : lookUp(name, options);
    const forget = () => running.delete(name);
    // The connections get the error.
    const ended = lookup.then(forget, forget);
    if (isQueued) slowLookupQueue = ended;
    if (last?.kind !== 'found') return lookup;
    return awaitWithTimeout(clock, slowDnsLookupMs, lookup).then((addresses) => addresses ?? last.addresses);
  }

  return (name, options) => {
    const lookup = running.get(name) ?? begin(name, options);
    running.set(name, lookup);
    return lookup;
  };
}

/** The option `lookup` of a connection. */
export function toDnsLookupFunction(resolve: DnsResolver): LookupFunction {
  return (name, options, callback) => {
    resolve(name, options).then(
      (addresses) => {
        if (options.all === true) callback(null, [...addresses]);
        else callback(null, addresses[0]!.address, addresses[0]!.family);
      },
      (error: NodeJS.ErrnoException) => callback(error, []),
    );
  };
}

const systemResolver: DnsResolver = (name, options) =>
  new Promise((resolve, reject) => {
    dns.lookup(name, { ...options, all: true }, (error, addresses) => (error ? reject(error) : resolve(addresses)));
  });

/** For every connection to a peer or to the other end of a replication. All nodes of a process share it, as they share the pool. */
export const sharedDnsLookup = toDnsLookupFunction(createSharedDnsResolver(systemResolver, systemClock));
