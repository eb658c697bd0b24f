/** The commands of `tercet`, and the care that the manual asks of an operator. */

import type { SeededRandom } from '../../simulation/random.ts';
import { OptionsError } from '../../src/core/config/config.ts';
import { runStatusCommand } from '../../src/tools/cli/status.ts';
import { admin } from './machines/cluster.ts';
import { replaceProperties } from './machines/held-process.ts';
import type { Host } from './machines/host.ts';
import type { Excuse } from './model/broken-promise.ts';
import { copyMsMax } from './model/contact.ts';
import { tokensAt } from './replicas.ts';
import { isOk, type World } from './world.ts';

type Command = (words: readonly string[]) => Promise<number>;

const stallMs = 3_000;

export class Operator {
  /** Counts the events that may have lost writes. */
  losses = 0;
  readonly #world: World;
  /** The machines that a step has stopped, or is going to stop. */
  readonly #taken = new Set<Host>();
  #printed = '';
  #said = '';
  #lastEnded = { atMs: -1, said: '' };
  #changing = Promise.resolve();
  readonly #faults = { begun: 0, ended: 0 };

  constructor(world: World) {
    this.#world = world;
  }

  static of(world: World): Operator {
    return world.keep('operator', () => new Operator(world));
  }

  /** Commands reach nodes by the `fetch` of the process, and print. @returns a function that takes both back */
  takeProcess(): () => void {
    const write = (text: string) => {
      this.#printed += text;
      return true;
    };
    const complain = (text: string) => {
      this.#said += text;
      this.#world.say(`tercet says: ${text.trim()}`);
      return true;
    };
    return replaceProperties(
      [globalThis, { fetch: this.#fetch }],
      [process.stdout, { write, isTTY: false }],
      [process.stderr, { write: complain, isTTY: false }],
    );
  }

  /** A command reads a long answer late, as if it wrote into a slow pipe. The node has to wait in the middle of that answer. */
  readonly #fetch: typeof fetch = async (url, init) => {
    const answer = await this.#world.fetchOf('admin')(url, init);
    if (answer.headers.get('content-length') === null) await this.#world.time.wait(stallMs);
    return answer;
  };

  /**
   * A command prints its result just before it returns, so the output of commands that run together does not mix.
   * `said` is the standard error, which may begin with the progress of other commands.
   */
  async run(command: Command, host: Host, ...words: readonly string[]) {
    const code = await command([...words, '--url', host.url, '--user', `${admin.name}:${admin.password}`]);
    const [atMs, printed] = [this.#world.time.monotonic(), this.#printed];
    // A restore closes its file after it has complained, so a command that ends in the same moment may have taken those words.
    const said = (this.#lastEnded.atMs === atMs ? this.#lastEnded.said : '') + this.#said;
    this.#lastEnded = { atMs, said };
    this.#printed = this.#said = '';
    if (command !== runStatusCommand)
      this.#world.say(
        `tercet ${nameOf(command)} ${words.join(' ')} at ${host.name} exits with ${code}. ${printed.trim()}`,
      );
    return { code, printed, said };
  }

  /** Runs a command again until it exits with 0, as the manual says to do after an interruption. */
  async insist(command: Command, random: SeededRandom, ...words: readonly string[]): Promise<void> {
    const world = this.#world;
    await world.despiteFaults(async () => {
      const { code, printed, said } = await this.run(command, random.pick(world.cluster.members), ...words).catch(
        exitOfRefusal,
      );
      return code === 0 ? undefined : `tercet ${nameOf(command)} exits with ${code}: ${said}${printed}`;
    });
  }

  /**
   * Resolves when `tercet status` has just said "All is well". A run leaves edits in quarantine and quotas full, which head the
   * status only when nothing else is wrong.
   */
  async untilWell(): Promise<void> {
    const world = this.#world;
    let attempts = 0;
    await world.eventually('the cluster recovers', async () => {
      const { members } = world.cluster;
      const { printed } = await this.run(runStatusCommand, members[attempts++ % members.length]!);
      return /^(All is well|Edits wait in the quarantine|The quota of)/.test(printed) ? undefined : printed;
    });
    world.say('All is well');
  }

  /** Resolves when all has been well for a while, so that every node knows what was acknowledged before the call. */
  async untilCalm(): Promise<void> {
    const { contact, time } = this.#world;
    for (;;) {
      await this.untilWell();
      const [sinceMs, hadFaults] = [time.monotonic(), this.faultsSince()];
      await time.wait(copyMsMax);
      await this.untilWell();
      if (!hadFaults()) return contact.noteCalm(sinceMs);
    }
  }

  /**
   * A node that was cut off or killed may have kept a replica under another name. No law counts its writes as kept.
   * @returns whether there was one
   */
  async deleteNodeLocalCopies(databases?: readonly string[]): Promise<boolean> {
    const world = this.#world;
    const isCopy = (name: string) =>
      databases?.some((own) => name.startsWith(`${own}-local-`)) ?? name.includes('-local-');
    let hasFound = false;
    for (const host of world.cluster.members) {
      const listed = await world.ask('admin', host, 'GET /_all_dbs');
      for (const name of isOk(listed) ? listed.json.filter(isCopy) : []) {
        await world.ask('admin', host, `DELETE /${name}`);
        hasFound = true;
      }
    }
    return hasFound;
  }

  /** Members and disks change one at a time. */
  change(work: () => Promise<void>): Promise<void> {
    this.#changing = this.#changing.then(() => this.#world.contact.disturb('change', work));
    return this.#changing;
  }

  /** Runs work during which the cluster is not calm. */
  async fault(work: () => Promise<void>): Promise<void> {
    this.#faults.begun += 1;
    await this.#world.contact.disturb('fault', work);
    this.#faults.ended += 1;
  }

  /** @returns a function that says whether more faults than `allowed` were going on between this call and that one */
  faultsSince(allowed = 0): () => boolean {
    const { ended } = this.#faults;
    return () => this.#faults.begun - ended > allowed;
  }

  /** Gives a running machine to work that stops its node. @returns false when another step has it */
  async take(host: Host, work: () => Promise<void>): Promise<boolean> {
    if (this.#taken.has(host) || host.serving === undefined) return false;
    this.#taken.add(host);
    await this.fault(work);
    this.#taken.delete(host);
    return true;
  }

  /** Excuses each write that may have been only on this machine's disk: the write is recent, and no other node shows it. */
  async mayLoseUncopied(excuse: Excuse, lost: Host): Promise<void> {
    const world = this.#world;
    const [{ copiedUntilMs }, lostAtMs] = [world.contact, world.time.monotonic()];
    const others = world.cluster.members.filter((host) => host !== lost);
    this.losses += 1;
    for (const { documents, name } of world.databases) {
      const copied = (await Promise.all(others.map((host) => tokensAt(world, host, name)))).flat();
      documents.loseDisk(
        excuse,
        ({ beganAtMs, endedAtMs, token }) =>
          beganAtMs <= lostAtMs && endedAtMs >= copiedUntilMs && !copied.includes(token),
      );
    }
  }
}

/** The program prints such an error, as when a command needs a node that does not answer. */
export function exitOfRefusal(error: unknown) {
  if (!(error instanceof OptionsError)) throw error;
  return { code: 2, printed: '', said: error.message };
}

/** `runSwitchStrategyCommand` is typed as `tercet switch`. */
function nameOf({ name }: Command): string {
  return name
    .replace('ClusterMembership', 'Node')
    .replace(/^run([A-Z][a-z]+).*/, '$1')
    .toLowerCase();
}
