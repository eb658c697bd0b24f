/**
 * A node's replica of the one document, or that of PouchDB. It takes the steps of src/database/writing/apply.ts and of
 * src/database/conflicts, and leaves every decision to the code of src/document.
 */

import type { StrategyName } from '../../src/config/strategies.ts';
import { bytesOf, textOf } from '../../src/device/core/edits.ts';
import type { OfferedRevision } from '../../src/device/core/offers.ts';
import { markUnstored } from '../../src/document/graph/graph-trimming.ts';
import type { Revision } from '../../src/document/graph/revision.ts';
import { emptyGraph, isLeaf } from '../../src/document/graph/revision-graph.ts';
import { derivedTombstone, hasDerivedForm } from '../../src/document/graph/tree-projection.ts';
import { Runs } from '../../src/document/merge/edit-marks.ts';
import { resolveByTime, settleByTime } from '../../src/document/merge/last-write-wins.ts';
import { writeMarks } from '../../src/document/merge/marks.ts';
import type { ResolvableLeaf, Settlement } from '../../src/document/merge/resolve.ts';
import { type History, marksOfOwn, outlinedMarks, traced } from '../../src/document/merge/traced-marks.ts';
import { type Author, nextStampTime, stampedAuthor, stampOfDeviceEdit } from '../../src/document/stamp.ts';
import { type SyncedDocument, syncedDocument } from '../../src/document/synced-document.ts';
import { digest128 as digest } from '../digest.ts';
import {
  changesSince,
  editedRevision,
  emptyContent,
  type HeldDocument,
  join,
  madeRevision,
  missingOf,
  openRevisions,
  type ToldRevision,
} from '../regions/content.ts';
import { readMembers, writeMembers } from './bodies.ts';
import type { LawfulRule, Rules } from './canaries.ts';
import type { Screen, Wish } from './oracles.ts';

export interface MarkedRevision extends ToldRevision {
  readonly marks?: string | undefined;
}

export interface ReplicaOptions {
  readonly name: string;
  /** Undefined for PouchDB. */
  readonly strategy?: StrategyName;
  readonly rule: LawfulRule;
  readonly rules: Rules;
  readonly nowMs: () => number;
}

const id = 'plan';

export class Replica {
  readonly name: string;
  content = emptyContent;
  /** For each other replica, a sequence at which it had no news for this one. */
  readonly hasHeard = new Map<Replica, number>();
  readonly #options: ReplicaOptions;
  readonly #marks = new Map<Revision, string | undefined>();
  /** A single-leader database keeps marks once a device has brought some, which has happened here for another document. */
  readonly #keepsMarks: boolean;
  #runs: Runs;
  #lives = 0;
  #settled = 0;

  constructor(options: ReplicaOptions) {
    this.name = options.name;
    this.#options = options;
    this.#keepsMarks = options.rule === 'merge' && options.strategy !== undefined;
    this.#runs = new Runs(this.name);
  }

  /** Runs are all that a node keeps only in its memory. */
  restart(): void {
    this.#runs = new Runs(`${this.name} ${++this.#lives}`);
  }

  get sides(): readonly Revision[] {
    return this.#leaves().flatMap(({ deleted, revision }) => (deleted ? [] : [revision]));
  }

  screen(): Screen {
    const isNode = this.#options.strategy !== undefined;
    const shown = this.#leaves().map(({ body }) => readMembers(textOf(body)));
    const sides = shown.slice(0, this.sides.length);
    return { author: this.name, hasClock: isNode, maySettle: isNode, sides, tombstone: shown[0] };
  }

  edit({ deleted = false, members, of }: Wish): void {
    const { name: node, nowMs, strategy } = this.#options;
    const { sides } = this;
    const [base, ...others] = of.map((at) => sides[at]!);
    const deletes: Author['deletes'] = deleted ? (sides.length > 1 ? 'side' : 'document') : undefined;
    const author = stampedAuthor({ node, user: undefined, isBringer: false, deletes });
    const stamp = strategy && { ...nextStampTime(this.content.seen, nowMs()), node: author };
    const edit = {
      id,
      base,
      deleted,
      body: bytesOf(writeMembers(members)),
      ...(others.length > 0 && { sides }),
    };
    const made = editedRevision(this.content, edit, stamp)!;
    this.#write(made, () => {
      if (this.#keepsMarks)
        this.#marks.set(made.revision, marksOfOwn(this.#history, made.revision, { digest, runs: this.#runs }));
    });
  }

  /** The leaves that the other replica lacks. PouchDB knows only trees. */
  newsFor(other: Replica): readonly MarkedRevision[] {
    const leaves = openRevisions(this.content, missingOf(other.content, changesSince(this.content, 0, 1).rows));
    return this.#options.strategy && other.#options.strategy
      ? leaves.map((leaf) => ({ ...leaf, marks: this.#marks.get(leaf.revision) }))
      : leaves.map(({ parents, stamp, ...leaf }) => leaf);
  }

  take(revisions: readonly MarkedRevision[]): void {
    for (const told of revisions) {
      const { marks, revision } = told;
      const wasStored = this.#document.bodies.has(revision);
      this.content = join(this.content, told);
      this.#mark(revision, marks, wasStored);
    }
  }

  takeFromDevice(offered: readonly (OfferedRevision & { readonly ageMs: number | undefined })[]): void {
    const arrival = { ms: Math.floor(this.#options.nowMs()), counter: 0, node: `>${this.name}` };
    for (const { ageMs, body, deleted, marks, parents, path, revision } of offered) {
      const { bodies } = this.#document;
      const nearest = path.ids
        .map((each, back) => `${path.start - back}-${each}` as Revision)
        .find((each) => bodies.has(each));
      const before = [...parents, ...(nearest ? [nearest] : [])].flatMap((each) => bodies.get(each)?.stamp ?? []);
      const isNew = nearest !== revision;
      const stamp = ageMs !== undefined && isNew ? stampOfDeviceEdit(arrival, { ageMs, deleted }, before) : arrival;
      this.#write({ id, revision, parents, path, deleted, body: bytesOf(body), stamp }, () =>
        this.#mark(revision, marks, !isNew),
      );
    }
  }

  readForDevice(): SyncedDocument {
    const { bodies, graph } = this.#document;
    return syncedDocument(id, graph, (rev) => {
      const held = bodies.get(rev);
      return held && { rev, body: textOf(held.body), marks: this.#marks.get(rev) };
    });
  }

  /** Applies the rule once, if the document has changed. */
  settle(): void {
    if (this.#settled === this.content.sequence) return;
    this.#settled = this.content.sequence;
    const settlement = this.#settlement();
    if (settlement.kind === 'ended') for (const side of settlement.revisions) this.#end(side);
    if (settlement.kind !== 'merged') return;
    for (const { attachments, ...merge } of [settlement.revision, ...(settlement.further ?? [])])
      this.take([{ ...madeRevision(this.#document.graph, { id, ...merge }), marks: merge.marks }]);
  }

  compact(): void {
    const [document, history] = [this.#document, this.#history];
    const bodies = new Map([...document.bodies].filter(([revision]) => isLeaf(document.graph, revision)));
    for (const revision of this.#keepsMarks ? document.bodies.keys() : [])
      if (!bodies.has(revision)) this.#marks.set(revision, outlinedMarks(history, revision));
    const graph = markUnstored(document.graph, () => false);
    this.content = { ...this.content, documents: new Map([[id, { ...document, bodies, graph }]]) };
  }

  #settlement(): Settlement {
    const { rule, rules, strategy } = this.#options;
    const leaves = this.#leaves().filter(({ revision }) => !hasDerivedForm(revision));
    const neverEnds = strategy === 'leaderless';
    if (this.#merges) return rules.mergeLeaves({ rule: 'merge', leaves, history: this.#history, neverEnds });
    if (rule === 'merge') return { kind: 'kept' };
    if (neverEnds) return resolveByTime(leaves, digest);
    return settleByTime(
      leaves.filter((leaf) => !leaf.deleted || rules.deletesDocument(leaf)),
      digest,
    );
  }

  /** The log of a single-leader database names one parent of a client's revision, and ends the other sides. */
  #write(made: ToldRevision, giveMarks: () => void): void {
    const before = this.content;
    this.content = join(before, made);
    giveMarks();
    if (this.#options.strategy !== 'single-leader') return;
    const { parents = [], ...logged } = made;
    this.content = join(before, logged);
    for (const side of parents.slice(1)) this.#end(side);
  }

  #end(side: Revision): void {
    const end = {
      id,
      revision: derivedTombstone(side, digest),
      parents: [side],
      deleted: true,
      body: bytesOf('{}'),
    };
    this.content = join(this.content, madeRevision(this.#document.graph, end));
  }

  /** A revision that arrives without marks gets those that its ancestors tell. */
  #mark(revision: Revision, marks: string | undefined, wasStored: boolean): void {
    if (!this.#keepsMarks || hasDerivedForm(revision) || !this.#document.bodies.has(revision)) return;
    if (this.#marks.get(revision) !== undefined) return;
    const found = marks === undefined && !wasStored ? traced(this.#history, revision, this.#runs) : undefined;
    this.#marks.set(revision, found ? writeMarks(found.marks) : marks);
  }

  /** In a single-leader database only devices merge. */
  get #merges(): boolean {
    const { rule, strategy } = this.#options;
    return rule === 'merge' && (strategy === 'multi-leader' || strategy === 'leaderless');
  }

  get #document(): HeldDocument {
    return this.content.documents.get(id) ?? { graph: emptyGraph, bodies: new Map(), sequence: 0 };
  }

  get #history(): History {
    const { bodies, graph } = this.#document;
    const contentOf = (revision: Revision) => {
      const held = bodies.get(revision);
      return held && { body: held.body, attachments: [] };
    };
    return { graph, digest, contentOf, marksOf: (revision) => this.#marks.get(revision) };
  }

  #leaves(): readonly ResolvableLeaf[] {
    const { bodies, graph } = this.#document;
    return graph.leaves.map(({ deleted, revision }) => ({
      revision,
      deleted,
      attachments: [],
      ...bodies.get(revision)!,
    }));
  }
}
