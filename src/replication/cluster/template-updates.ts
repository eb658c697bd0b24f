/**
 * Finds out which databases of a template change, for the connection of a worker (sync/template-endpoint.ts). The node hears the
 * commits of its own replicas. It has none of some leaderless databases, and then asks each peer for all of them in one request.
 *
 * Several owners report one database, and the latest report counts. An owner that lacks a write reports again when it gets the write.
 * It may fail before that, so all peers report everything anew after the failure of one.
 */

import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import { Ticker } from '../../core/runtime/ticker.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import { json } from '../peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../peers/typed-requests.ts';
import type { LeaderlessServices } from '../services/leaderless-services.ts';
import type { DatabaseSharingServices } from '../services/sharing.ts';
import type { TemplateDatabaseState, TemplateUpdatesService, TemplateWatch } from '../services/template-updates.ts';
import { DatabaseCommitList } from './database-commit-list.ts';

const templateEndsPeerRequest = declarePeerRequest('templateEnds', {
  request: json.object({ template: json.string, cursor: json.string.optional() }),
  response: json.object({ cursor: json.string, ends: json.array(json.tuple(json.string, json.string)) }),
  timeoutMs: 5_000,
});

const pollMs = 500;

interface TemplateUpdatesContext {
  readonly databases: Databases;
  readonly leaderless: Pick<LeaderlessServices, 'placementOf'>;
  readonly sharing: Pick<DatabaseSharingServices, 'templateOf'>;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: PeerRequester;
  readonly peers: () => readonly string[];
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly onDefect: (error: unknown) => void;
}

export function createTemplateUpdates(context: TemplateUpdatesContext): TemplateUpdatesService {
  const { databases, inbox, leaderless, sharing } = context;
  let list: DatabaseCommitList | undefined;
  inbox.handleRequest(templateEndsPeerRequest, async (from, { cursor, template }) => {
    await untilExchanged(databases);
    list ??= new DatabaseCommitList(context);
    const changed = list.after(cursor);
    const names = changed.databases.filter((name) => {
      const placement = sharing.templateOf(name) === template ? leaderless.placementOf(name) : undefined;
      return placement?.isOwner === true && !placement.owners.includes(from);
    });
    return { cursor: changed.cursor, ends: names.map((name) => [name, endOf(databases, name)] as const) };
  });
  return { watch: (template, onChange) => new OpenTemplateWatch(context, template, onChange) };
}

class OpenTemplateWatch implements TemplateWatch {
  readonly #context: TemplateUpdatesContext;
  readonly #template: string;
  readonly #onChange: () => void;
  readonly #changed = new Set<string>();
  /** The databases that {@link take} has given, until they are gone. */
  readonly #named = new Set<string>();
  readonly #reportedEnds = new Map<string, string>();
  /** The peers that owe an answer. */
  readonly #asked = new Set<string>();
  #cursors = new Map<string, string>();
  readonly #ticker: Ticker;
  readonly #stops: readonly (() => void)[];

  constructor(context: TemplateUpdatesContext, template: string, onChange: () => void) {
    const { clock, databases, onDefect } = context;
    this.#context = context;
    this.#template = template;
    this.#onChange = onChange;
    this.#ticker = new Ticker(clock, pollMs, () => {
      for (const peer of new Set([...context.peers(), ...this.#cursors.keys()]))
        if (!this.#asked.has(peer)) this.#ask(peer).catch(onDefect);
      return 'again';
    });
    this.#stops = [databases.follow(this.#note), databases.onCommit(this.#note)];
  }

  async take(): Promise<readonly TemplateDatabaseState[]> {
    await untilExchanged(this.#context.databases);
    const names = [...this.#changed];
    this.#changed.clear();
    return names.flatMap((name) => this.#stateOf(name) ?? []);
  }

  close(): void {
    this.#ticker.close();
    for (const stop of this.#stops) stop();
  }

  readonly #note = (name: string): void => {
    if (!name.startsWith(`${this.#template}-`)) return;
    this.#changed.add(name);
    this.#onChange();
  };

  #stateOf(name: string): TemplateDatabaseState | undefined {
    const { databases, leaderless, sharing } = this.#context;
    if (sharing.templateOf(name) !== this.#template)
      return this.#named.delete(name) ? { kind: 'gone', name } : undefined;
    this.#named.add(name);
    if (leaderless.placementOf(name)?.isOwner !== false) return { kind: 'end', name, sequence: endOf(databases, name) };
    this.#ticker.start();
    const sequence = this.#reportedEnds.get(name);
    return sequence === undefined ? { kind: 'exists', name } : { kind: 'end', name, sequence };
  }

  async #ask(peer: string): Promise<void> {
    const cursors = this.#cursors;
    const request = { template: this.#template, cursor: cursors.get(peer) };
    this.#asked.add(peer);
    const response = await trySendPeerRequest(this.#context.transport, peer, templateEndsPeerRequest, request);
    this.#asked.delete(peer);
    // An answer from before a failure is passed over, because its peer is going to report everything.
    if (cursors !== this.#cursors) return;
    if (response !== undefined) cursors.set(peer, response.cursor);
    else if (cursors.has(peer)) this.#cursors = new Map();
    for (const [name, sequence] of response?.ends ?? []) {
      this.#reportedEnds.set(name, sequence);
      this.#note(name);
    }
  }
}

/** A database that is being replaced would look as if it were gone. */
async function untilExchanged(databases: Databases): Promise<void> {
  while (databases.isExchanging) await databases.exchanged();
}

function endOf(databases: Databases, name: string): string {
  const { feed, place } = databases.get(name);
  return feed.sequenceAt(place);
}
