/**
 * Compares the audit lines of all nodes with the requests of a run. Each request for a change comes from an address of its own, so a
 * line names exactly one request.
 *
 * 1. A line has the user, the action and the target of its request, and is not repeated.
 * 2. When a change is acknowledged, or answered with an unknown outcome, its line has been written. So the time of a line lies between
 *    request and answer.
 * 3. A refused request has no line, also not later.
 */

import { type AskedChange, askedChangeOf } from './audited-requests.ts';
import { BrokenPromise } from './broken-promise.ts';

export interface AuditLine {
  readonly audit: string;
  readonly outcome: 'done' | 'unknown';
  readonly target: string;
  readonly change: { readonly people?: readonly { readonly name: string; readonly to: string }[] };
  readonly by: string;
  readonly user: string | null;
  readonly address: string | null;
}

interface AuditedRequest {
  readonly text: string;
  readonly path?: string;
  readonly user: string;
  readonly asked: AskedChange | undefined;
  readonly lines: AuditLine[];
  /** Undefined while the change may still happen. `nextNumber` is that of the first request that began afterwards. */
  end?: { readonly status: number; readonly nextNumber: number };
}

/** The prefix for examples, RFC 3849. */
const addressOf = (number: number) => `2001:db8::${number.toString(16)}`;

export class AuditLog {
  readonly #serverAdmin: string;
  /** By address. All requests that ask for no change share the first one. */
  readonly #requests = new Map<string, AuditedRequest>([
    [addressOf(0), { text: 'A request for no change', user: '', asked: undefined, lines: [] }],
  ]);
  /** By database, as the lines tell them. */
  readonly #rights = new Map<string, Map<string, string>>();
  readonly #latestPaths = new Map<string, string | undefined>();
  readonly #deletedAccounts = new Set<string>();

  constructor(serverAdmin: string) {
    this.#serverAdmin = serverAdmin;
  }

  /** To be called before a request. @returns the address that it has to come from, and a function for its answer */
  watch(user: string, url: URL, init: RequestInit) {
    const asked = askedChangeOf(user, url, init);
    if (asked === undefined) return { address: addressOf(0), answered: () => {} };
    const number = this.#requests.size;
    const address = addressOf(number);
    const text = `${init.method} ${url} by ${user} at ${address}`;
    const request: AuditedRequest = { text, path: url.pathname, user, asked, lines: [] };
    this.#requests.set(address, request);
    const mayChangeNothing = asked.changesNothing?.({
      rights: this.#rights.get(asked.target!) ?? new Map(),
      latestPath: this.#latestPaths.get(asked.target!),
      deletedAccounts: this.#deletedAccounts,
    });
    const answered = ({ headers, ok, status }: Response) => {
      const isUnknown = headers.get('tercet-write') === 'unknown';
      if (!isUnknown) request.end = { status, nextNumber: this.#requests.size };
      requireTruth(request);
      if (asked.target === undefined || !(ok || isUnknown)) return;
      if (request.lines.some(({ outcome }) => isUnknown || outcome === 'done')) return;
      if (ok && (mayChangeNothing || this.#mayBeOvertaken(request, number))) return;
      throw new BrokenPromise('the audit log is whole', `${request.text} got ${status}, and has no line.`);
    };
    return { address, answered };
  }

  /** To be called with each line that a node logs. */
  see(line: AuditLine): void {
    if (line.outcome === 'done') this.#follow(line);
    const request = this.#requests.get(line.address ?? '');
    this.#latestPaths.set(line.target, request?.path);
    if (request === undefined) return;
    request.lines.push(line);
    requireTruth(request);
  }

  #follow({ audit, change, target, user }: AuditLine): void {
    if (audit === 'user.delete') this.#deletedAccounts.add(target);
    // The maker of a shared database manages it, without a second line.
    if (audit === 'database.create')
      this.#rights.set(target, new Map(user === this.#serverAdmin ? [] : [[user!, 'manage']]));
    for (const { name, to } of change.people ?? []) {
      if (to === 'none') this.#rights.get(target)?.delete(name);
      else this.#rights.get(target)?.set(name, to);
    }
  }

  /** Whether another request may have made the same change, without a line that was there when this one began. */
  #mayBeOvertaken(request: AuditedRequest, number: number): boolean {
    const { changesNothing, target } = request.asked!;
    if (changesNothing === undefined) return false;
    return [...this.#requests.values()].some(
      (other) => other !== request && other.asked?.target === target && (other.end?.nextNumber ?? Infinity) > number,
    );
  }
}

function requireTruth({ asked, end, lines, text, user }: AuditedRequest): void {
  for (const line of lines) {
    const refuse = (why: string) =>
      new BrokenPromise('the audit log is true', `${text} ${why} ${JSON.stringify(line)}`);
    const { audit, by, change, target } = line;
    if (by !== 'client' || line.user !== user || !asked?.actions.includes(audit) || target !== (asked.target ?? target))
      throw refuse('does not fit its line');
    const isPartlyDone = asked.target === undefined || (end?.status === asked.partlyRefused && !change.people);
    if (end !== undefined && end.status >= 400 && !isPartlyDone) throw refuse(`got ${end.status}, but has the line`);
  }
  if (asked?.target !== undefined && lines.filter(({ outcome }) => outcome === 'done').length > 1)
    throw new BrokenPromise('the audit log is true', `${text} has several lines: ${JSON.stringify(lines)}`);
}
