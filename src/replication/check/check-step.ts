/**
 * Compares the next part of one database between its replicas, at the node that coordinates. A step keeps nothing afterwards, so any node
 * can take the next one.
 *
 *     digests of ranges ─► lists of the ranges that differ ─► suspect ids ─► three readings of each (core/check/odd-copies.ts)
 */

import { compareDocumentIds } from '../../core/check/id-order.ts';
import { type InspectedCopy, judgeDocumentCopies } from '../../core/check/odd-copies.ts';
import type { CheckedReplica, DocumentDifference } from '../../core/check/repair-plan.ts';
import { areDigestsEqual, findSuspectIds } from '../../core/check/replica-digests.ts';
import { TercetError } from '../../core/errors/errors.ts';
import type { CheckStep } from '../services/replica-check.ts';
import type { AskReplica } from './check-messages.ts';

export interface CheckStepOptions {
  readonly ask: AskReplica;
  readonly nodes: readonly string[];
  /** False for a database whose replicas may stay behind for ever. A check must not change that. */
  readonly mayCatchUp: boolean;
  /** Asked after each page. */
  readonly isTimeOver: () => boolean;
}

/** The copies of each suspect document at each node. */
type Reading = ReadonlyMap<string, readonly InspectedCopy[]>;

/** A step takes no further page once it has so many suspects. */
const suspectsPerStep = 1_000;

export const endlessLagGap = 'With anti_entropy=false, replicas may lag for ever, and some do.';

export class CheckStepRunner {
  readonly #options: CheckStepOptions;
  /** The nodes that have answered every request so far. */
  readonly #nodes: Set<string>;
  readonly #replicas = new Map<string, CheckedReplica>();
  readonly #madeAtMs = new Map<string, number | undefined>();
  readonly #gaps: string[] = [];
  readonly #suspects: string[] = [];
  #documents = 0;

  constructor(options: CheckStepOptions) {
    this.#options = options;
    this.#nodes = new Set(options.nodes);
  }

  async run(after: string | undefined): Promise<CheckStep> {
    let next = after;
    do next = await this.#comparePage(next);
    while (next !== undefined && this.#suspects.length < suspectsPerStep && !this.#options.isTimeOver());
    const differences = await this.#judgeSuspects();
    return { replicas: [...this.#replicas.values()], documents: this.#documents, differences, gaps: this.#gaps, next };
  }

  /** @returns the last id that was compared; undefined at the end of the database */
  async #comparePage(after: string | undefined): Promise<string | undefined> {
    const digestsAt = async (node: string, bounds?: readonly (string | null)[]) => {
      const response = await this.#options.ask(node, 'ranges', { after, bounds });
      if (!this.#replicas.has(node)) this.#replicas.set(node, { node, group: response.group, logged: response.logged });
      return response;
    };
    const [first, ...others] = this.#nodes;
    if (first === undefined) return undefined;
    const chosen = (await this.#askEach([first], digestsAt)).get(first);
    if (chosen === undefined) return this.#comparePage(after);
    const { bounds, documents } = chosen;
    const all = [chosen, ...(await this.#askEach(others, (node) => digestsAt(node, bounds))).values()];
    for (const [at, bound] of bounds.entries()) {
      if (areDigestsEqual(all.map(({ digests }) => digests[at]))) continue;
      const cutAt = await this.#listRange(bounds[at - 1] ?? after, bound ?? undefined);
      if (cutAt === undefined) continue;
      this.#documents += Math.round((documents * at) / bounds.length);
      return cutAt;
    }
    this.#documents += documents;
    return bounds.at(-1) ?? undefined;
  }

  /** @returns the last id that all nodes have listed, if one of them has more than a page in the range */
  async #listRange(after: string | undefined, through: string | undefined): Promise<string | undefined> {
    const answers = await this.#askEach(this.#nodes, (node) => this.#options.ask(node, 'list', { after, through }));
    const pages = [...answers.values()];
    const [cutAt] = pages.flatMap((page) => page.cutAt ?? []).sort(compareDocumentIds);
    const ids = findSuspectIds(pages.map(({ documents }) => documents));
    this.#suspects.push(...ids.filter((id) => cutAt === undefined || compareDocumentIds(id, cutAt) <= 0));
    return cutAt;
  }

  async #judgeSuspects(): Promise<readonly DocumentDifference[]> {
    const ids = this.#suspects;
    if (ids.length === 0) return [];
    const first = await this.#inspect(ids);
    // Most suspects were on their way, and are equal by now.
    const lists = Array.from(first.values(), (copies) => copies.map(({ leaves }, at) => ({ id: ids[at]!, leaves })));
    if (findSuspectIds(lists).length === 0) return [];
    const hasCaughtUpOnce = await this.#catchUp();
    const second = await this.#inspect(ids, first);
    const hasCaughtUp = hasCaughtUpOnce && (await this.#catchUp());
    const third = await this.#inspect(ids);
    return ids.flatMap((id, at) => {
      const replicas = Array.from(this.#nodes, (node) => {
        const readings = [first.get(node)![at]!, second.get(node)![at]!, third.get(node)![at]!] as const;
        return { node, group: this.#replicas.get(node)!.group, madeAtMs: this.#madeAtMs.get(node), readings };
      });
      const found = judgeDocumentCopies(replicas, { hasCaughtUp });
      // A replica that was left out might have changed the vote.
      return found === undefined ? [] : { id, ...found, right: this.#gaps.length > 0 ? [] : found.right };
    });
  }

  async #inspect(ids: readonly string[], earlier?: Reading): Promise<Reading> {
    const documents = ids.map((id, at) => {
      const leaves = [...(earlier?.values() ?? [])].flatMap((copies) => copies[at]!.leaves);
      // The latest stamp of a revision counts, because a purge does not end what was written again after it.
      const latest = leaves.toSorted((a, b) => (a.stamp?.ms ?? 0) - (b.stamp?.ms ?? 0));
      return {
        id,
        elsewhere: [...new Map(latest.map(({ revision, stamp }) => [revision, { revision, stamp }])).values()],
      };
    });
    return this.#askEach(this.#nodes, async (node) => {
      const { copies, group, madeAtMs } = await this.#options.ask(node, 'inspect', { documents });
      this.#madeAtMs.set(node, madeAtMs);
      if (group !== this.#replicas.get(node)!.group)
        this.#leaveOut(node, `${node}: Its replica was replaced meanwhile.`);
      return copies;
    });
  }

  async #catchUp(): Promise<boolean> {
    if (!this.#options.mayCatchUp) {
      this.#gaps.push(endlessLagGap);
      return false;
    }
    const nodes = [...this.#nodes];
    const answers = await this.#askEach(nodes, (node) =>
      this.#options.ask(node, 'catch_up', { peers: nodes.filter((peer) => peer !== node) }),
    );
    for (const [node, { hasCaughtUp }] of answers)
      if (!hasCaughtUp) this.#leaveOut(node, `${node}: It did not catch up with the others.`);
    return true;
  }

  /** Leaves out the nodes that fail. */
  async #askEach<Answer>(
    nodes: Iterable<string>,
    ask: (node: string) => Promise<Answer>,
  ): Promise<Map<string, Answer>> {
    const answers = await Promise.all(
      Array.from(nodes, async (node): Promise<(readonly [string, Answer])[]> => {
        try {
          return [[node, await ask(node)]];
        } catch (error) {
          if (!(error instanceof TercetError)) throw error;
          this.#leaveOut(node, error.reason);
          return [];
        }
      }),
    );
    return new Map(answers.flat());
  }

  #leaveOut(node: string, gap: string): void {
    this.#nodes.delete(node);
    this.#gaps.push(gap);
  }
}
