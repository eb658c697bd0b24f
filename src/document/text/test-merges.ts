/**
 * Stories for tests: three nodes and some devices change one text, hear of each other's leaves in any order, compact and merge.
 * Every word is written once and names its line, so the right text of each revision is known without merging any text.
 */

import { digest128 } from '../../runtime/digest.ts';
import { generationOf, type Revision, revisionOf } from '../graph/revision.ts';
import { addRevision, emptyGraph, nodeOf, type RevisionGraph } from '../graph/revision-graph.ts';
import { addPath, pathOf, pathOfDerived } from '../graph/revision-path.ts';
import { derivedTombstone, treeLeaves } from '../graph/tree-projection.ts';
import type { JsonObject } from '../json/json-values.ts';
import { commonAncestor, type MergeBase, settleLeaves } from '../merge/resolve.ts';
import { withState } from './live-text.ts';
import { ancestryOf, choicesOfSides } from './text-ancestry.ts';
import { textRule } from './text-rule.ts';

interface Written {
  readonly revision: Revision;
  readonly parents: readonly Revision[];
  readonly body: JsonObject;
  /** All words that were ever in this revision or its ancestors, and those of them that somebody deleted. */
  readonly added: ReadonlySet<string>;
  readonly deleted: ReadonlySet<string>;
}

interface StoryNode {
  graph: RevisionGraph;
  readonly compacted: Set<Revision>;
  /** The graph in which the node last looked for conflicts. */
  settled?: RevisionGraph;
}

const roundsMax = 60;
const bytesOf = (body: JsonObject) => new TextEncoder().encode(JSON.stringify(body));
const parsed = (bytes: Uint8Array): JsonObject => JSON.parse(new TextDecoder().decode(bytes));
const linesOf = ({ text }: JsonObject) =>
  String(text)
    .split('\n')
    .map((line) => line.split(' '));
/** Words begin and end alike, so that a change can be guessed in several ways. */
const wordOf = (line: number, count: number) => `t${String(line).padStart(2, '0')}e${count}t`;
const lineOf = (word = '') => Number.parseInt(word.slice(1), 10);
const liveLeaves = ({ graph }: StoryNode) =>
  graph.leaves.filter((leaf) => !leaf.deleted).map((leaf) => leaf.revision);

export class MergeStory {
  merges = 0;
  /** The texts of the sides and of the merge, for each merge that is not right. */
  readonly wrong: unknown[][] = [];
  readonly #nodes: readonly StoryNode[] = [1, 2, 3].map(() => ({ graph: emptyGraph, compacted: new Set() }));
  readonly #written = new Map<Revision, Written>();
  #graph = emptyGraph;
  #draws = 0;
  #words = 10;
  readonly #seed: number;
  readonly #changesMax: number;
  readonly #devices: number;
  readonly #steps: number;

  /** @param options.changesMax the most changes in one revision */
  constructor(seed: number, { changesMax = 1, devices = 2, steps = 24 } = {}) {
    this.#seed = seed;
    this.#changesMax = changesMax;
    this.#devices = devices;
    this.#steps = steps;
  }

  play(): 'merged' | 'conflict' | 'endless' {
    const text = [1, 2, 3, 4].map((line) => wordOf(line, 0)).join('\n');
    const first = this.#write(undefined, text, this.#below(2) === 0);
    for (const node of this.#nodes) this.#bring(node, first);
    const devices = Array.from({ length: this.#devices }, () => first);
    const compacts = this.#below(2) === 0;
    for (let step = 0; step < this.#steps && this.wrong.length === 0; step++) {
      const [node, device] = [this.#pick(this.#nodes), this.#below(devices.length)];
      const winner = this.#written.get(liveLeaves(node)[0]!)!;
      const act = this.#pick(['put', 'edit', 'push', 'push', 'pull', 'copy', 'copy', 'compact']);
      if (act === 'put') this.#bring(node, this.#edit(winner, true));
      if (act === 'edit' || act === 'push') devices[device] = this.#edit(devices[device]!, false);
      if (act === 'push' || act === 'pull') this.#bring(node, devices[device]!);
      if (act === 'pull') devices[device] = winner;
      if (act === 'copy') this.#copy(this.#pick(this.#nodes).graph, node);
      if (act === 'compact' && compacts)
        for (const parent of node.graph.nodes.flatMap(({ parents }) => parents)) node.compacted.add(parent);
      this.#settle(node);
    }
    return this.#calmDown();
  }

  /** All nodes merge at the same moment, each with what one other node had, until nothing changes. */
  #calmDown(): 'merged' | 'conflict' | 'endless' {
    const leaves = () => this.#nodes.map(liveLeaves).join(';');
    for (let round = 0; round < roundsMax; round++) {
      const [before, graphs] = [leaves(), this.#nodes.map(({ graph }) => graph)];
      for (const [at, node] of this.#nodes.entries()) {
        this.#copy(graphs.at(at - 1)!, node);
        this.#settle(node);
      }
      if (leaves() === before) return before.includes(',') ? 'conflict' : 'merged';
    }
    return 'endless';
  }

  #edit(parent: Written, isByNode: boolean): Written {
    const lines = linesOf(parent.body);
    const further = this.#changesMax > 1 ? this.#below(this.#changesMax) : 0;
    for (let made = 0; made <= further; made++) this.#change(lines);
    return this.#write(parent, lines.map((words) => words.join(' ')).join('\n'), isByNode);
  }

  #change(lines: string[][]): void {
    const at = this.#below(lines.length);
    const line = lines[at]!;
    const change = this.#pick(['line', 'word', 'word', 'delete word', 'delete line']);
    this.#words += 1;
    // Even lines are deleted and odd ones are changed, because no text is right for a word in a line that another side deleted.
    const isEven = lineOf(line[0]) % 2 === 0;
    const later = line.filter((word) => word !== wordOf(lineOf(word), 0));
    if (isEven && change.startsWith('delete')) lines.splice(at, 1);
    else if (isEven || change === 'line') lines.splice(at + this.#below(2), 0, [wordOf(this.#words, 0)]);
    else if (change !== 'word' && later.length > 0) line.splice(line.indexOf(this.#pick(later)), 1);
    else line.splice(this.#below(line.length + 1), 0, wordOf(lineOf(line[0]), this.#words));
  }

  #write(parent: Written | undefined, text: string, isByNode: boolean): Written {
    const revision = revisionOf(parent === undefined ? 1 : generationOf(parent.revision) + 1, this.#draw());
    const plain = { ...parent?.body, text };
    const kept = { always: true, digest: digest128, writer: revision };
    const body = isByNode ? parsed(withState(bytesOf(plain), parent && bytesOf(parent.body), kept)) : plain;
    const words = linesOf(body).flat();
    const added = new Set([...(parent?.added ?? []), ...words]);
    const deleted = new Set([...added].filter((word) => !words.includes(word)));
    return this.#record({ revision, parents: parent ? [parent.revision] : [], body, added, deleted });
  }

  #record(written: Written): Written {
    const { parents, revision } = written;
    this.#written.set(revision, written);
    this.#graph = addRevision(this.#graph, { revision, parents, deleted: false, stored: true }).graph;
    return written;
  }

  #bring(node: StoryNode, { parents, revision }: Written): void {
    if (nodeOf(node.graph, revision) !== undefined) return;
    const head = { deleted: false, stored: true };
    const { graph } = addPath(node.graph, pathOf(this.#graph, revision), head, digest128);
    node.graph = addRevision(graph, { revision, parents, ...head }).graph;
  }

  /** As replication does: only leaves have bodies, and of earlier merges only the tree parent is told. */
  #copy(from: RevisionGraph, node: StoryNode): void {
    for (const { deleted, derivedFrom, revision } of treeLeaves(from, digest128)) {
      const path =
        derivedFrom === undefined ? pathOf(from, revision) : pathOfDerived(from, revision, derivedFrom);
      if (deleted) node.graph = addPath(node.graph, path, { deleted, stored: true }, digest128).graph;
      else this.#bring(node, this.#written.get(revision)!);
      if (this.#below(4) === 0) this.#settle(node);
    }
  }

  #settle(node: StoryNode): void {
    while (this.wrong.length === 0 && node.settled !== node.graph) {
      node.settled = node.graph;
      choicesOfSides(liveLeaves(node)).some((live) => this.#merge(node, live));
    }
  }

  #merge(node: StoryNode, live: readonly Revision[]): boolean {
    const sides = live.map((revision) => this.#written.get(revision)!);
    const leaves = sides.map(({ body, revision }) => ({
      revision,
      body: bytesOf(body),
      deleted: false,
      attachments: [],
      stamp: undefined,
    }));
    const settlement = settleLeaves(textRule, { leaves, base: this.#baseOf(node, live) }, digest128);
    for (const parent of settlement.kind === 'ended' ? settlement.revisions : []) {
      const revision = derivedTombstone(parent, digest128);
      node.graph = addRevision(node.graph, {
        revision,
        parents: [parent],
        deleted: true,
        stored: true,
      }).graph;
    }
    if (settlement.kind !== 'merged') return settlement.kind === 'ended';
    const { body, parents, revision } = settlement.revision;
    const all = (name: 'added' | 'deleted') => new Set(sides.flatMap((side) => [...side[name]]));
    const merge = this.#record({
      revision,
      parents,
      body: parsed(body),
      added: all('added'),
      deleted: all('deleted'),
    });
    this.merges += 1;
    if (!isRight(merge)) this.wrong.push([...sides, merge].map((each) => each.body.text));
    node.graph = addRevision(node.graph, { revision, parents, deleted: false, stored: true }).graph;
    return true;
  }

  #baseOf({ compacted, graph }: StoryNode, live: readonly Revision[]): MergeBase {
    const bodyOf = (revision: Revision) =>
      nodeOf(graph, revision)?.stored === true && !compacted.has(revision)
        ? this.#written.get(revision)?.body
        : undefined;
    const ancestry = () => ancestryOf(graph, live, bodyOf);
    const ancestor = commonAncestor(graph, live);
    const body = ancestor === 'none' || ancestor === 'stemmed' ? undefined : bodyOf(ancestor);
    return body === undefined
      ? { kind: 'lost', ancestry }
      : { kind: 'known', body: bytesOf(body), attachments: [], ancestry };
  }

  #draw(): string {
    this.#draws += 1;
    return digest128(bytesOf({ seed: this.#seed, draw: this.#draws }));
  }

  #below(count: number): number {
    return Number.parseInt(this.#draw().slice(0, 8), 16) % count;
  }

  #pick<Value>(values: readonly Value[]): Value {
    return values[this.#below(values.length)]!;
  }
}

/** Whether the text has each word once that nobody deleted, in its own line, and nothing else. */
function isRight({ added, body, deleted }: Written): boolean {
  const lines = linesOf(body);
  const wanted = [...added].filter((word) => !deleted.has(word));
  return (
    lines.flat().sort().join() === wanted.sort().join() &&
    lines.length === new Set(wanted.map(lineOf)).size &&
    lines.every((words) => new Set(words.map(lineOf)).size === 1)
  );
}
