/**
 * Leaderless databases follow the cluster: the leader compares the owners of each with the voters, replaces owners that were
 * removed, and adds owners up to the wanted number. It remembers nothing, so any leader goes on where another one stopped.
 *
 *     carts: n1           n4 becomes a voter             carts: n1 n4       three owners are wanted
 *     carts: n1 n2 n3     n1 is removed, n4 has none     carts: n4 n2 n3    another voter takes the place
 *     carts: n1 n4        n1 is removed, no spare voter  carts: n4          no quorum would ever be met again
 *
 * Owners stay as long as they are members. A change that fails, because a node does not answer, is tried
 * again. Otherwise the leader looks at a database only after its settings or the members changed.
 */

import type { Databases } from '../../database/databases.ts';
import type { Replication } from '../../database/model.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import { BackgroundTask } from '../../runtime/background-task.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock } from '../../runtime/ports.ts';
import { eachSideBySide } from '../../runtime/side-by-side.ts';
import { sparingLog } from '../../runtime/sparing-log.ts';
import type { LeaderlessServices } from '../../services/leaderless-services.ts';
import type { ClusterServices, OwnersService } from '../../services/services.ts';
import { beforeOwnerMore, withOwnerLess, withOwnerMore } from '../core/changing-owners.ts';
import type { LeaderlessSettings } from '../core/leaderless-settings.ts';
import { replicasDefault } from '../core/presets.ts';
import { ownersWanted, type Seniority } from '../core/wanted-owners.ts';

const lookEveryMs = 1_000;
/** Changes of databases at the same time share the fsyncs of the log. */
const changedAtOnce = 64;

/** The group, whose log lists the owners. */
interface OwnersLog extends Pick<ClusterServices, 'leader' | 'replaceOwner' | 'status'> {
  seniority(): Seniority;
  changeOwners(
    name: string,
    change: { readonly nodes: readonly string[]; readonly settings: LeaderlessSettings },
    basis: Replication,
  ): Promise<Replication>;
}

export interface OwnersUpkeepContext {
  readonly cluster: OwnersLog;
  readonly databases: Pick<Databases, 'follow' | 'names' | 'replication'>;
  readonly leaderless: Pick<LeaderlessServices, 'confirmRemoved' | 'place' | 'standingsOf'>;
  /** Whether every member with documents has applied the group's decisions so far. */
  readonly isHeard: () => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Log;
  readonly onDefect: (error: unknown) => void;
}

interface Owned {
  readonly name: string;
  readonly owners: readonly string[];
  readonly settings: LeaderlessSettings;
  readonly reference: number;
  /** The source of these facts. The cluster refuses a change if it has another one by then. */
  readonly basis: Replication;
}

/** The facts that all databases of one look share. The status of the cluster costs too much to read it for each of them. */
interface Look extends Seniority {
  readonly members: readonly string[];
  readonly isHeard: () => Promise<boolean>;
}

export class OwnersUpkeep extends BackgroundTask implements OwnersService {
  readonly #context: OwnersUpkeepContext;
  /** Names of the databases that the next look covers. */
  readonly #due = new Set<string>();
  readonly #stopFollowing: () => void;
  readonly #log: Log;
  /** The members at the last look; undefined while this node does not lead. */
  #members: string | undefined;

  constructor(context: OwnersUpkeepContext) {
    const { clock, onDefect } = context;
    super({ clock, run: () => this.#lookAll(), onFailure: onDefect, pace: { beatMs: lookEveryMs } });
    this.#context = context;
    this.#log = sparingLog(context.log, context.clock);
    this.#stopFollowing = context.databases.follow((name) => {
      if (this.#members !== undefined) this.#due.add(name);
    });
  }

  override close(): Promise<void> {
    this.#stopFollowing();
    return super.close();
  }

  wanted(): ReadonlyMap<string, number> {
    const seniority = this.#context.cluster.seniority();
    const owned = this.#owned(this.#context.databases.names());
    return new Map(owned.map((each) => [each.name, ownersWanted(each, seniority)]));
  }

  async add(database: string, node: string): Promise<void> {
    const [owned] = this.#owned([database]);
    if (owned === undefined) throw failure('bad_request', 'The database has no owners that were chosen.');
    const { cluster } = this.#context;
    const { name, owners, settings } = owned;
    const before = beforeOwnerMore(settings);
    const basis =
      before === undefined
        ? owned.basis
        : await cluster.changeOwners(name, { settings: before, nodes: owners }, owned.basis);
    if (!(await this.#context.isHeard()))
      throw failure('service_unavailable', 'Not every node answers: an owner more is added when they do.');
    const grown = { settings: withOwnerMore(before ?? settings), nodes: [...owners, node] };
    await cluster.changeOwners(name, grown, basis);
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
      ...cluster.seniority(),
      isHeard: () => (heard ??= this.#context.isHeard()),
    };
    await eachSideBySide(due, changedAtOnce, async (owned) => {
      if (this.isClosed) return;
      const outcome = await this.#look(owned, look).catch((error: unknown) => this.#failed(owned, error));
      if (outcome === 'again') this.#due.add(owned.name);
    });
  }

  /** An operating error means that a node is away, or has not applied an earlier decision yet. */
  #failed({ name }: Owned, error: unknown): 'again' {
    if (error instanceof TercetError)
      this.#log.info({ database: name, reason: error.reason }, 'the owners of a database cannot be changed yet');
    else this.#context.onDefect(error);
    return 'again';
  }

  /** Makes at most one change. */
  async #look(owned: Owned, look: Look): Promise<'settled' | 'again'> {
    const { cluster, leaderless } = this.#context;
    const { name, owners, settings } = owned;
    const { members, voters } = look;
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
      } else if (staying.length < Math.max(settings.r, settings.w)) {
        await mustBeHeard(look);
        const nodes = owners.filter((node) => node !== gone);
        return this.#change(owned, nodes, withOwnerLess(settings));
      }
      // A new voter becomes a stand-in a moment later.
      return spare.length > 0 ? 'again' : 'settled';
    }
    // A switch chooses the owners anew, and its end makes the database due again.
    if (spare.length === 0 || owned.basis.switching !== undefined) return 'settled';
    if (settings.n < ownersWanted(owned, look)) return this.#grow(owned, look);
    // The evidence of a choice under an earlier release fades when members change, so the choice is noted.
    if (settings.nWanted === undefined && settings.n < replicasDefault)
      return this.#change(owned, owners, { ...settings, nWanted: settings.n });
    return 'settled';
  }

  /** Takes one step towards a further owner. */
  async #grow(owned: Owned, look: Look): Promise<'settled' | 'again'> {
    const { leaderless } = this.#context;
    const { name, owners, settings } = owned;
    await mustBeHeard(look);
    // The next counts may need an answer of each present owner, and an owner that is being filled answers no read.
    const standings = await leaderless.standingsOf(name);
    if (!owners.every((node) => standings.get(node)?.isWhole)) return 'again';
    const newcomer = leaderless.place(name)?.standIns.find((node) => look.voters.includes(node));
    if (newcomer === undefined) return 'again';
    const before = beforeOwnerMore(settings);
    if (before !== undefined) return this.#change(owned, owners, before);
    this.#log.info({ database: name, owner: newcomer }, 'a database gets a further owner');
    return this.#change(owned, [...owners, newcomer], withOwnerMore(settings));
  }

  /** Changes nothing if the members are not those with which the look began. */
  async #change(owned: Owned, nodes: readonly string[], settings: LeaderlessSettings): Promise<'again'> {
    if (this.#membersNow() === this.#members)
      await this.#context.cluster.changeOwners(owned.name, { nodes, settings }, owned.basis);
    return 'again';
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
      const basis = databases.replication(name);
      if (basis.owners === undefined) return [];
      const { owners, reference = 0, settings } = basis;
      return [{ name, owners: owners.map(({ node }) => node), settings, reference, basis }];
    });
  }
}

async function mustBeHeard({ isHeard }: Look): Promise<void> {
  if (!(await isHeard())) throw failure('service_unavailable', 'Not every node answers.');
}
