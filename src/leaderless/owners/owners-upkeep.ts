/**
 * Leaderless databases follow the cluster: the leader replaces owners that were removed, and adds new voters up to three
 * owners.
 *
 *     carts: n1           n4 becomes a voter             carts: n1 n4       every voter had it, so the new one has it, up to three
 *     carts: n1 n2 n3     n1 is removed, n4 has none     carts: n4 n2 n3    another voter takes the place
 *     carts: n1 n4        n1 is removed, no spare voter  carts: n4          writes would never be confirmed again
 *
 * Owners that a user chose stay as long as they are members. A change that fails, because a node does not answer, is tried
 * again. Otherwise the leader looks at a database only after its settings or the members changed.
 */

import type { Databases } from '../../database/databases.ts';
import type { ReplicaOwner } from '../../database/model.ts';
import { failure, TercetError } from '../../errors.ts';
import { atNextBeat } from '../../runtime/beat.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock } from '../../runtime/ports.ts';
import { eachSideBySide } from '../../runtime/side-by-side.ts';
import { sparingLog } from '../../runtime/sparing-log.ts';
import type { LeaderlessServices } from '../../services/leaderless-services.ts';
import type { ClusterServices, OwnersService } from '../../services/services.ts';
import { beforeOwnerMore, withOwnerLess, withOwnerMore } from '../core/changing-owners.ts';
import type { LeaderlessSettings } from '../core/leaderless-settings.ts';
import { replicasDefault } from '../core/presets.ts';

const lookEveryMs = 1_000;
/** Changes of databases at the same time share the fsyncs of the log. */
const changedAtOnce = 64;

/** The group, whose log lists the owners. */
interface OwnersLog extends Pick<ClusterServices, 'leader' | 'replaceOwner' | 'status'> {
  changeOwners(
    name: string,
    change: { readonly nodes: readonly string[]; readonly settings: LeaderlessSettings },
  ): Promise<void>;
}

export interface OwnersUpkeepContext {
  readonly cluster: OwnersLog;
  readonly databases: Pick<Databases, 'follow' | 'names' | 'replication'>;
  readonly leaderless: Pick<LeaderlessServices, 'confirmRemoved' | 'place'>;
  /** Whether every member with documents has applied the group's decisions so far. */
  readonly isHeard: () => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Log;
  readonly onDefect: (error: unknown) => void;
}

interface Owned {
  readonly name: string;
  readonly owners: readonly ReplicaOwner[];
  readonly settings: LeaderlessSettings;
}

/** The facts that all databases of one look share. The status of the cluster costs too much to read it for each of them. */
interface Look {
  readonly members: readonly string[];
  readonly voters: readonly string[];
  readonly isHeard: () => Promise<boolean>;
}

export class OwnersUpkeep implements OwnersService {
  readonly #context: OwnersUpkeepContext;
  /** New voters that are to become owners, by database. */
  readonly #welcomed = new Map<string, Set<string>>();
  /** Names of the databases that the next look covers. */
  readonly #due = new Set<string>();
  readonly #stopFollowing: () => void;
  readonly #log: Log;
  /** The members at the last look; undefined while this node does not lead. */
  #members: string | undefined;
  #work: Promise<void> = Promise.resolve();
  #cancelNext: () => void = () => {};
  #isClosed = false;

  constructor(context: OwnersUpkeepContext) {
    this.#context = context;
    this.#log = sparingLog(context.log, context.clock);
    this.#stopFollowing = context.databases.follow((name) => {
      if (this.#members !== undefined) this.#due.add(name);
    });
  }

  start(): void {
    const { clock, onDefect } = this.#context;
    this.#cancelNext = atNextBeat(clock, lookEveryMs, () => {
      this.#work = this.#lookAll()
        .catch(onDefect)
        .then(() => {
          if (!this.#isClosed) this.start();
        });
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stopFollowing();
    this.#cancelNext();
    await this.#work;
  }

  welcome(newcomer: string): void {
    const voters = this.#voters().filter((name) => name !== newcomer);
    for (const { name, owners, settings } of this.#owned(this.#context.databases.names())) {
      const isOnAll = voters.length === owners.length && owners.every(({ node }) => voters.includes(node));
      if (!isOnAll || settings.n >= replicasDefault) continue;
      this.#welcomed.set(name, (this.#welcomed.get(name) ?? new Set()).add(newcomer));
      this.#due.add(name);
    }
  }

  async add(database: string, node: string): Promise<void> {
    const [owned] = this.#owned([database]);
    if (owned === undefined) throw failure('bad_request', 'The database has no owners that were chosen.');
    const { cluster } = this.#context;
    const { name, owners, settings } = owned;
    const before = beforeOwnerMore(settings);
    if (before !== undefined)
      await cluster.changeOwners(name, { settings: before, nodes: owners.map((owner) => owner.node) });
    if (!(await this.#context.isHeard()))
      throw failure('service_unavailable', 'Not every node answers: an owner more is added when they do.');
    const nodes = [...owners.map((owner) => owner.node), node];
    await cluster.changeOwners(name, { settings: withOwnerMore(before ?? settings), nodes });
  }

  async #lookAll(): Promise<void> {
    const { cluster, databases } = this.#context;
    const before = this.#members;
    this.#members = (await cluster.leader(0)).kind === 'here' ? this.#membersNow() : undefined;
    if (this.#members === undefined) return;
    const due = this.#owned(before === this.#members ? [...this.#due] : databases.names());
    this.#due.clear();
    // One answer serves all databases, because it is asked for after their owners and settings were read.
    let heard: Promise<boolean> | undefined;
    const look: Look = {
      members: cluster.status().members.map(({ name }) => name),
      voters: this.#voters(),
      isHeard: () => (heard ??= this.#context.isHeard()),
    };
    await eachSideBySide(due, changedAtOnce, async (owned) => {
      if (this.#isClosed) return;
      const outcome = await this.#look(owned, look).catch((error: unknown) => this.#failed(owned, error));
      if (outcome === 'again') this.#due.add(owned.name);
    });
  }

  /** An operating error means that a node is away, or has not applied an earlier decision yet. */
  #failed({ name }: Owned, error: unknown): 'again' {
    if (error instanceof TercetError)
      this.#log.info(
        { database: name, reason: error.reason },
        'the owners of a database cannot be changed yet',
      );
    else this.#context.onDefect(error);
    return 'again';
  }

  /** Makes at most one change. */
  async #look(owned: Owned, { isHeard, members, voters }: Look): Promise<'settled' | 'again'> {
    const { cluster, leaderless } = this.#context;
    const { name, settings } = owned;
    const change = async (nodes: readonly string[], changed: LeaderlessSettings) => {
      if (!(await isHeard())) throw failure('service_unavailable', 'Not every node answers.');
      if (this.#isCurrent(owned)) await cluster.changeOwners(name, { nodes, settings: changed });
      return 'again' as const;
    };
    const owners = owned.owners.map(({ node }) => node);
    const spare = voters.filter((node) => !owners.includes(node));
    const staying = owners.filter((node) => members.includes(node));
    // If all owners are gone, no node could fill a new one, and a disk of theirs may still come back.
    if (staying.length === 0) return 'settled';
    const gone = owners.find((node) => !staying.includes(node));
    if (gone !== undefined) {
      const by = leaderless.place(name)?.standIns.find((node) => spare.includes(node));
      if (by !== undefined) {
        const replacement = { node: gone, by };
        await cluster.replaceOwner(name, replacement, () => leaderless.confirmRemoved(name, replacement));
      } else if (staying.length < settings.w)
        return change(
          owners.filter((node) => node !== gone),
          withOwnerLess(settings),
        );
      // A new voter becomes a stand-in a moment later.
      return spare.length > 0 ? 'again' : 'settled';
    }
    const newcomer = [...(this.#welcomed.get(name) ?? [])].find((node) => spare.includes(node));
    if (newcomer === undefined || settings.n >= replicasDefault) {
      // A node may have been welcomed since the look began.
      if (!this.#due.has(name)) this.#welcomed.delete(name);
      return 'settled';
    }
    const before = beforeOwnerMore(settings);
    return before === undefined
      ? change([...owners, newcomer], withOwnerMore(settings))
      : change(owners, before);
  }

  /** Whether the members and the database are the same as when the look began. */
  #isCurrent({ name, owners, settings }: Owned): boolean {
    const now = this.#context.databases.replication(name);
    return now.owners === owners && now.settings === settings && this.#membersNow() === this.#members;
  }

  #membersNow(): string {
    return this.#context.cluster
      .status()
      .members.map(({ kind, name }) => `${name} ${kind}`)
      .join();
  }

  #owned(names: readonly string[]): readonly Owned[] {
    const { databases } = this.#context;
    return names.flatMap((name) => {
      const { owners, settings } = databases.replication(name);
      return owners === undefined ? [] : [{ name, owners, settings }];
    });
  }

  #voters(): readonly string[] {
    return this.#context.cluster
      .status()
      .members.filter(({ kind }) => kind === 'voter')
      .map(({ name }) => name);
  }
}
