/**
 * Settles the siblings that were too much for their turn (siblings.ts), in the background and with the same result. It also settles
 * those that are there when a database is opened, or another rule comes into force.
 */

import type { Revision } from '../../document/graph/revision.ts';
import { resolveByTime } from '../../document/merge/last-write-wins.ts';
import type { ResolvableLeaf, Settlement } from '../../document/merge/resolve.ts';
import { BackgroundTask, type NextRun } from '../../runtime/background-task.ts';
import { runInSlices, type Tenant } from '../../runtime/time-slices.ts';
import type { DatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type { BodyRecord, Head } from '../storage/records.ts';
import { recordOf } from '../writing/edited-revision.ts';
import type { Turn } from '../writing/turn.ts';
import { beyondBudget, runJob } from './merge-queue.ts';
import { contentBytesMax, gatherSides } from './merge-sides.ts';
import { isStillUseful, keepResolution, ruleOfSiblings, sidesOf } from './siblings.ts';
import { historyInTurn } from './turn-marks.ts';

/** Revisions that belong together may need several turns. The rule should see all of them. */
const restMs = 200;
const pageRows = 1_000;
const noContent: BodyRecord = { attachments: [], body: new Uint8Array(0) };

export class SiblingSettler extends BackgroundTask {
  readonly #database: Database;
  readonly #context: DatabaseContext;
  readonly #tenant: Tenant;
  readonly #ids = new Set<string>();
  #isListDue = false;
  #after: string | undefined;

  constructor(database: Database, context: DatabaseContext) {
    super({
      clock: context.clock,
      run: () => this.#run(),
      onFailure: (cause) => this.#report('listing the siblings', cause),
    });
    this.#database = database;
    this.#context = context;
    this.#tenant = `database:${database.name}`;
  }

  add(id: string): void {
    this.#ids.add(id);
    this.wake();
  }

  addListed(): void {
    this.#after = undefined;
    this.#isListDue = true;
    this.wake();
  }

  async #run(): Promise<NextRun | undefined> {
    if (this.#ids.size === 0 && !this.#isListDue) return undefined;
    await this.pause(restMs);
    if (this.isClosed) return undefined;
    const ids = [...this.#ids];
    this.#ids.clear();
    for (const id of ids)
      await this.#settle(id).catch((cause: unknown) =>
        this.#report(`resolving the siblings of ${JSON.stringify(id)}`, cause),
      );
    if (this.#isListDue && !this.isClosed) await this.#addPage();
    return 'at_once';
  }

  async #addPage(): Promise<void> {
    this.#isListDue = false;
    const { next, rows } = await this.#database.conflicts({ limit: pageRows, after: this.#after });
    for (const { id } of rows) this.#ids.add(id);
    // The list begins again if it was asked for meanwhile.
    this.#after = this.#isListDue ? undefined : next;
    this.#isListDue ||= next !== undefined;
  }

  #report(work: string, cause: unknown): void {
    if (!this.isClosed) this.#context.onBackgroundFailure(work, cause);
  }

  /** When the document changes meanwhile, the turn of that change settles it, or adds it again. */
  async #settle(id: string): Promise<void> {
    const database = this.#database;
    const [head, rule] = database.preview((turn) => [turn.head(id), ruleOfSiblings(turn)] as const);
    if (head === undefined || rule === undefined) return;
    const leaves = await runInSlices(this.#tenant, this.#read(head, rule));
    if (leaves === undefined) return;
    const merged = rule === 'merge' ? await this.#merge(head, leaves) : undefined;
    await database.submit((turn) => {
      const now = turn.head(id);
      if (now === undefined || turn.rule !== rule) return;
      if (leavesOf(now) !== leavesOf(head) && !(merged && isStillUseful(now, merged))) return;
      const settings = database.applySettings();
      const sides = leaves.map((leaf) => withContent(turn, now, leaf));
      keepResolution(turn, now, merged ?? resolveByTime(sides, settings.digest), settings);
    });
  }

  /** Undefined when a leaf has been replaced. Last-write-wins gets no bodies, because together they may not fit into memory. */
  *#read(head: Head, rule: 'merge' | 'last-write-wins'): Generator<void, ResolvableLeaf[] | undefined> {
    const leaves: ResolvableLeaf[] = [];
    let bytes = 0;
    for (const { deleted, revision } of sidesOf(head, rule)) {
      const record = this.#recordOf(head, revision);
      if (record === undefined) return undefined;
      const { attachments, body } = rule === 'merge' ? record : noContent;
      bytes += body.length;
      if (bytes > contentBytesMax) throw beyondBudget('mergeHeapMegabytesMax');
      leaves.push({ revision, deleted, attachments, body, stamp: record.stamp });
      yield;
    }
    return leaves;
  }

  async #merge(
    head: Head,
    leaves: readonly ResolvableLeaf[],
    needed: readonly Revision[] = [],
  ): Promise<Settlement> {
    const input = this.#database.preview((turn) =>
      gatherSides(historyInTurn(turn, head, this.#context.digest), {
        leaves,
        needed,
        rule: 'merge',
        neverEnds: true,
      }),
    );
    if (input === undefined) throw beyondBudget('mergeHeapMegabytesMax');
    const result = await runJob({
      tenant: this.#tenant,
      name: 'settleSides',
      signal: this.signal,
      read: () => ({ input, weight: input.bytes + input.steps }),
    });
    return result.kind === 'needs' ? this.#merge(head, leaves, [...needed, ...result.revisions]) : result;
  }

  #recordOf(head: Head, revision: Revision): BodyRecord | undefined {
    return this.#database.preview((turn) => recordOf(turn, head, revision));
  }
}

/** The content is read when the rule asks for it, which last-write-wins does for few leaves. */
function withContent(turn: Turn, head: Head, { deleted, revision, stamp }: ResolvableLeaf): ResolvableLeaf {
  return {
    revision,
    deleted,
    stamp,
    get attachments() {
      return recordOf(turn, head, revision)!.attachments;
    },
    get body() {
      return recordOf(turn, head, revision)!.body;
    },
  };
}

function leavesOf({ graph }: Head): string {
  return graph.leaves.map(({ revision }) => revision).join();
}
