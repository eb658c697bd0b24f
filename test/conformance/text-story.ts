/**
 * Stories of one text: nodes hear of each other's leaves in any order, compact and merge, while people write in different ways. The
 * model is a pair of sets. Every word is written once and names its line, so the right words of a revision are known without a merge.
 */

import { simpleDiffString } from 'lib0/diff';
import type { XmlElement, XmlText } from 'yjs';
import {
  type DigestFunction,
  formatRevisionId,
  generationOf,
  type RevisionId,
} from '../../src/core/document/graph/revision.ts';
import {
  addRevision,
  emptyRevisionGraph,
  findRevisionGraphNode,
  type RevisionGraph,
} from '../../src/core/document/graph/revision-graph.ts';
import {
  addRevisionPath,
  derivedTombstonePathOf,
  revisionPathOf,
} from '../../src/core/document/graph/revision-path.ts';
import { derivedTombstoneIdOf, revisionTreeLeavesOf } from '../../src/core/document/graph/tree-projection.ts';
import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import {
  createEmptyYjsDoc,
  decodeStoredYjsState,
  mergeYjsDocInto,
  textFieldOfYjsDoc,
  yjsDocToBodyFields,
} from '../../src/core/document/text/shared-text.ts';
import { descendsFromTextMerge, digestWithTextMergeFlag } from '../../src/core/document/text/text-merge-flag.ts';
import { textMergeFunctions } from '../../src/core/document/text/text-merge-rule.ts';
import { sha256Digest128 as digest } from '../../src/core/runtime/digest.ts';
import { SharedText, type TextMembers } from '../../src/sdk/device/text/text.ts';
import { blocksOf, paragraph } from '../support/rich-texts.ts';

/**
 * - `typist`: an editor, whose revisions have the true edits.
 * - `http`: sends the whole text to a node.
 * - `letters`: makes one edit from the first changed letter to the last, as a node of release 0.3.0 does at its coarsest.
 * - `stale`, `older`, `stateless`: replicate like PouchDB. They leave `yjs` as it is, write back the first one that they saw, or drop it.
 */
export type Writer = 'typist' | 'http' | 'letters' | 'stale' | 'older' | 'stateless';

export interface StoryOptions {
  readonly writers: readonly Writer[];
  readonly steps?: number;
  /** Typists edit paragraphs, as Tiptap does. */
  readonly isRich?: boolean;
  readonly history?: boolean;
}

interface Written {
  readonly revision: RevisionId;
  readonly parents: readonly RevisionId[];
  readonly body: JsonObject;
  /** All words that were ever in this revision or its ancestors, and those of them that somebody deleted. */
  readonly added: ReadonlySet<string>;
  readonly deleted: ReadonlySet<string>;
}

interface StoryNode {
  graph: RevisionGraph;
  readonly compacted: Set<RevisionId>;
  /** The graph in which the node last looked for conflicts. */
  checkedGraph?: RevisionGraph;
}

interface Person {
  readonly writer: Writer;
  seen: Written;
  /** The node from which the person has last pulled, as it was then. */
  pulled: RevisionGraph;
}

interface Splice {
  readonly index: number;
  readonly remove: number;
  readonly insert: string;
}

const roundsMax = 80;
const bytesOf = (body: JsonObject) => new TextEncoder().encode(JSON.stringify(body));
const parsed = (bytes: Uint8Array): JsonObject => JSON.parse(new TextDecoder().decode(bytes));
/** Words begin and end alike, so that a change can be guessed in several ways. */
const wordOf = (line: number, count: number) => `t${String(line).padStart(2, '0')}e${count}t`;
const lineOf = (word = '') => Number.parseInt(word.slice(1), 10);
const wordsIn = (text: unknown): readonly string[] => String(text).match(/\S+/g) ?? [];
const liveLeaves = ({ graph }: StoryNode) => graph.leaves.filter((leaf) => !leaf.deleted).map((leaf) => leaf.revision);

function editPlainText({ shared }: SharedText, { index, insert, remove }: Splice): void {
  shared.delete(index, remove);
  shared.insert(index, insert);
}

/** A splice of a story changes words within a line, or adds or deletes whole lines. */
function editParagraphs({ doc }: SharedText, { index, insert, remove }: Splice): void {
  const blocks = blocksOf(doc);
  const texts = blocks.toArray().map((block) => (block as XmlElement).firstChild as XmlText);
  const text = texts.join('\n');
  const before = text.slice(0, index).split('\n');
  const [line, column] = [before.length - 1, before.at(-1)!.length];
  const removed = text.slice(index, index + remove);
  if (insert.includes('\n')) blocks.insert(line + Number(column > 0), insert.trim().split('\n').map(paragraph));
  else if (removed.includes('\n')) blocks.delete(line + Number(removed[0] === '\n'));
  else {
    texts[line]!.delete(column, remove);
    texts[line]!.insert(column, insert);
  }
}

export class TextStory {
  merges = 0;
  /** The texts of the sides and of the merge, for each merge that is not right. */
  readonly wrong: unknown[][] = [];
  readonly #nodes: readonly StoryNode[];
  readonly #written = new Map<RevisionId, Written>();
  /** The edits of people that have reached a node, joined by Yjs alone. */
  readonly #edits = createEmptyYjsDoc();
  readonly #seed: number;
  readonly #options: StoryOptions;
  #graph = emptyRevisionGraph;
  #draws = 0;
  #words = 10;

  constructor(seed: number, options: StoryOptions) {
    this.#seed = seed;
    this.#options = options;
    this.#nodes = Array.from({ length: 2 + this.#below(5) }, () => ({
      graph: emptyRevisionGraph,
      compacted: new Set(),
    }));
  }

  /** The words of the first node's winner. */
  get words(): readonly string[] {
    return wordsIn(this.#winnerOf(this.#nodes[0]!).body.text);
  }

  /** The words of all edits in the order that Yjs gives them, without any merge. */
  get wordsOfEdits(): readonly string[] {
    return textFieldOfYjsDoc(this.#edits).match(/t\d+e\d+t/g) ?? [];
  }

  play(): 'merged' | 'conflict' | 'endless' {
    const { isRich, steps = 24, writers } = this.#options;
    const text = [1, 2, 3, 4].map((line) => wordOf(line, 0)).join('\n');
    const isPlain = writers.some((writer) => ['stale', 'stateless'].includes(writer)) && this.#below(2) === 0;
    const typed = () => this.#type({}, [{ index: 0, remove: 0, insert: text }]);
    const first = this.#write(undefined, isRich ? typed() : isPlain ? { text } : this.#put(undefined, text));
    for (const node of this.#nodes) this.#bring(node, first);
    const people = writers.map((writer): Person => ({ writer, seen: first, pulled: emptyRevisionGraph }));
    const compacts = this.#below(2) === 0;
    for (let step = 0; step < steps && this.wrong.length === 0; step++) {
      const [node, person] = [this.#pick(this.#nodes), this.#pick(people)];
      const act = this.#pick(['edit', 'edit', 'push', 'push', 'pull', 'copy', 'copy', 'compact']);
      const isAtNode = person.writer === 'http' || person.writer === 'letters';
      if (isAtNode) person.seen = this.#winnerOf(node);
      if (act === 'edit' || act === 'push') person.seen = this.#edit(person, first);
      if (act === 'push' || act === 'pull' || isAtNode) this.#push(person, node);
      if (act === 'copy') this.#copy(this.#pick(this.#nodes).graph, node);
      if (act === 'compact' && compacts)
        for (const parent of node.graph.nodes.flatMap(({ parents }) => parents)) node.compacted.add(parent);
      this.#resolveConflicts(node);
      // An older state says that its client has not seen a merge. No node can know better, so the law leaves that out.
      const mayPull = person.writer !== 'older' || first.body.yjs === undefined || this.merges === 0;
      if (act === 'pull' && mayPull) [person.seen, person.pulled] = [this.#winnerOf(node), node.graph];
    }
    for (const person of people) this.#push(person, this.#pick(this.#nodes));
    return this.#calmDown();
  }

  /** All nodes merge at the same moment, each with what one other node had, until nothing changes. */
  #calmDown(): 'merged' | 'conflict' | 'endless' {
    const leaves = () => this.#nodes.map(liveLeaves).join(';');
    for (let round = 0; round < roundsMax; round++) {
      const [before, graphs] = [leaves(), this.#nodes.map(({ graph }) => graph)];
      for (const [at, node] of this.#nodes.entries()) {
        this.#copy(graphs.at(at - 1)!, node);
        this.#resolveConflicts(node);
      }
      if (leaves() === before || this.wrong.length > 0) return before.includes(',') ? 'conflict' : 'merged';
    }
    return 'endless';
  }

  #edit({ seen, writer }: Person, first: Written): Written {
    // An editor does not show words that were written over a rich text. rich-texts.test.ts tells where they go.
    const shown = textFieldOfYjsDoc(decodeStoredYjsState(seen.body) ?? createEmptyYjsDoc());
    if (this.#options.isRich && writer === 'typist' && shown !== seen.body.text) return seen;
    let text = String(seen.body.text);
    const splices = Array.from({ length: 1 + this.#below(3) }, () => {
      const splice = this.#change(text);
      text = text.slice(0, splice.index) + splice.insert + text.slice(splice.index + splice.remove);
      return splice;
    });
    if (writer === 'typist') return this.#write(seen, this.#type(seen.body, splices));
    if (writer === 'http') return this.#write(seen, this.#put(seen, text));
    if (writer === 'letters') return this.#write(seen, this.#putLetters(seen.body, text));
    const { yjs } = { stale: seen.body, older: first.body, stateless: {} as JsonObject }[writer];
    return this.#write(seen, yjs === undefined ? { text } : { text, yjs });
  }

  #change(text: string): Splice {
    const word = this.#pick([...text.matchAll(/\S+/g)]);
    const [start, end] = [word.index, word.index + word[0].length];
    const [lineStart, lineEnd] = [text.lastIndexOf('\n', start) + 1, `${text}\n`.indexOf('\n', start)];
    const change = this.#pick(['line', 'word', 'word', 'replace', 'delete', 'delete']);
    const isBehind = this.#below(2) === 0;
    this.#words += 1;
    // Even lines are deleted and odd ones are changed, because no line is right for a word in a line that another side deleted.
    const inLine = wordsIn(text.slice(lineStart, lineEnd));
    const isEven = inLine.every((each) => lineOf(each) % 2 === 0);
    if (isEven && change === 'delete') {
      const index = lineEnd === text.length ? Math.max(0, lineStart - 1) : lineStart;
      return { index, remove: Math.min(lineEnd + 1, text.length) - index, insert: '' };
    }
    if (lineOf(word[0]) % 2 === 0 || change === 'line') {
      const line = wordOf(this.#words, 0);
      return {
        index: isBehind ? lineEnd : lineStart,
        remove: 0,
        insert: isBehind ? `\n${line}` : `${line}\n`,
      };
    }
    const next = wordOf(lineOf(word[0]), this.#words);
    if (change === 'word' || word[0] === wordOf(lineOf(word[0]), 0))
      return { index: isBehind ? end : start, remove: 0, insert: isBehind ? ` ${next}` : `${next} ` };
    if (change === 'replace') return { index: start, remove: end - start, insert: next };
    const index = text[end] !== ' ' && text[start - 1] === ' ' ? start - 1 : start;
    return { index, remove: end - index + Number(text[end] === ' '), insert: '' };
  }

  #type(body: JsonObject, splices: readonly Splice[]): JsonObject {
    const { history = true, isRich } = this.#options;
    let value = body as TextMembers;
    const change = (fields: TextMembers) => {
      value = fields;
    };
    const editor = new SharedText({ value, change, subscribe: () => () => {} }, { author: () => 'Ann', history });
    editor.doc.clientID = this.#below(2 ** 32);
    editor.doc.transact(() => {
      for (const splice of splices) (isRich ? editParagraphs : editPlainText)(editor, splice);
    });
    return { ...value };
  }

  #put(parent: Written | undefined, text: string): JsonObject {
    const kept = { always: true, digest, writer: this.#draw() };
    return parsed(textMergeFunctions.attachCrdtState(bytesOf({ text }), parent && bytesOf(parent.body), kept));
  }

  #putLetters(before: JsonObject, text: string): JsonObject {
    const doc = decodeStoredYjsState(before)!;
    doc.clientID = this.#below(2 ** 32);
    const { index, insert, remove } = simpleDiffString(String(before.text), text);
    doc.getText('text').delete(index, remove);
    doc.getText('text').insert(index, insert);
    return yjsDocToBodyFields(doc);
  }

  #write(parent: Written | undefined, body: JsonObject): Written {
    const words = this.#wordsOf(body);
    const added = new Set([...(parent?.added ?? []), ...words]);
    const deleted = new Set([...added].filter((word) => !words.includes(word)));
    mergeYjsDocInto(this.#edits, decodeStoredYjsState(body) ?? createEmptyYjsDoc());
    return this.#record({ parents: parent ? [parent.revision] : [], body, added, deleted }, this.#draw());
  }

  #record(made: Omit<Written, 'revision'>, id: string): Written {
    const { parents } = made;
    const revision = formatRevisionId(parents.length === 0 ? 1 : generationOf(parents[0]!) + 1, id);
    this.#written.set(revision, { ...made, revision });
    this.#graph = addRevision(this.#graph, { revision, parents, deleted: false, stored: true }).graph;
    return this.#written.get(revision)!;
  }

  #winnerOf(node: StoryNode): Written {
    return this.#written.get(liveLeaves(node)[0]!)!;
  }

  /** A replicating client passes on the leaves that it has pulled, too. It knows only the tree parent of a merge. */
  #push({ pulled, seen }: Person, node: StoryNode): void {
    this.#bring(node, seen, 1);
    this.#copy(pulled, node, 1);
  }

  #bring(node: StoryNode, { parents: all, revision }: Written, parentsMax?: number): void {
    const parents = all.slice(0, parentsMax);
    if (findRevisionGraphNode(node.graph, revision) !== undefined) return;
    const head = { deleted: false, stored: true };
    const { graph } = addRevisionPath(node.graph, revisionPathOf(this.#graph, revision), head, digest);
    node.graph = addRevision(graph, { revision, parents, ...head }).graph;
  }

  /** As replication does: only leaves have bodies, and of earlier merges only the tree parent is told. */
  #copy(from: RevisionGraph, node: StoryNode, parentsMax?: number): void {
    for (const { deleted, derivedFrom, revision } of revisionTreeLeavesOf(from, digest)) {
      const path =
        derivedFrom === undefined
          ? revisionPathOf(from, revision)
          : derivedTombstonePathOf(from, revision, derivedFrom);
      if (deleted) node.graph = addRevisionPath(node.graph, path, { deleted, stored: true }, digest).graph;
      else this.#bring(node, this.#written.get(revision)!, parentsMax);
    }
  }

  #resolveConflicts(node: StoryNode): void {
    while (this.wrong.length === 0 && node.checkedGraph !== node.graph) {
      node.checkedGraph = node.graph;
      textMergeFunctions
        .candidateSideSetsToMerge(liveLeaves(node))
        .some((live) => live.length > 1 && this.#merge(node, live));
    }
  }

  #merge(node: StoryNode, live: readonly RevisionId[]): boolean {
    const { compacted, graph } = node;
    const add = (revision: RevisionId, parents: readonly RevisionId[], deleted = false) => {
      node.graph = addRevision(node.graph, { revision, parents, deleted, stored: true }).graph;
    };
    const sides = live.map((revision) => this.#written.get(revision)!);
    const bodies = sides.map(({ body }) => body);
    if (
      bodies.every(
        (body) =>
          JSON.stringify(body) === JSON.stringify(bodies[0]) ||
          textMergeFunctions.haveSameTextAndEdits(body, bodies[0]!),
      )
    ) {
      for (const side of live.slice(1)) add(derivedTombstoneIdOf(side, digest), [side], true);
      return true;
    }
    const bodyOf = (revision: RevisionId) =>
      findRevisionGraphNode(graph, revision)?.stored === true && !compacted.has(revision)
        ? this.#written.get(revision)?.body
        : undefined;
    const ancestry = textMergeFunctions.findTextMergeAncestry(
      { bodyOf, digest, graph, fieldVersionsOf: () => undefined },
      live,
    );
    const body = textMergeFunctions.mergeTextFields(bodies, ancestry, digest, live);
    if (body === 'conflict') return false;
    const all = (name: 'added' | 'deleted') => new Set(sides.flatMap((side) => [...side[name]]));
    const made = { body, added: all('added'), deleted: all('deleted') };
    const step = (parents: readonly RevisionId[], idOf: DigestFunction = digest) => {
      const merge = this.#record({ ...made, parents }, idOf(bytesOf({ body, parents })));
      add(merge.revision, parents);
      return merge;
    };
    const child = (parents: readonly RevisionId[]) => {
      const [side, ...others] = parents as [RevisionId, ...RevisionId[]];
      if (body.text === bodyOf(side)!.text || descendsFromTextMerge(graph, side)) return step(parents);
      const flagged = step([side], digestWithTextMergeFlag(digest));
      return others.length > 0 ? step([flagged.revision, ...others]) : flagged;
    };
    // When another member is contested, each side gets a child, and only one child names the other sides.
    if (this.#below(8) === 0) for (const side of live.slice(1)) child([side]);
    const merge = child(live);
    this.merges += 1;
    if (!this.#isRight(merge)) this.wrong.push([...sides, merge].map((each) => each.body.text));
    return true;
  }

  /** Whether the text has each word once that nobody deleted, and nothing else. Only a typist puts words into another line. */
  #isRight({ added, body, deleted }: Written): boolean {
    const wanted = [...added].filter((word) => !deleted.has(word));
    if (this.#wordsOf(body).toSorted().join() !== wanted.sort().join()) return false;
    const lines = String(body.text)
      .trim()
      .split(/\s*\n\s*/);
    return (
      this.#options.writers.includes('typist') ||
      (lines.length === new Set(wanted.map(lineOf)).size &&
        lines.every((line) => new Set(wordsIn(line).map(lineOf)).size === 1))
    );
  }

  /** Yjs alone joins a rich text, so two words that replace the same one may touch. */
  #wordsOf({ text }: JsonObject): readonly string[] {
    return this.#options.isRich ? (String(text).match(/t\d+e\d+t/g) ?? []) : wordsIn(text);
  }

  #draw(): string {
    this.#draws += 1;
    return digest(bytesOf({ seed: this.#seed, draw: this.#draws }));
  }

  #below(count: number): number {
    return Number.parseInt(this.#draw().slice(0, 8), 16) % count;
  }

  #pick<Value>(values: readonly Value[]): Value {
    return values[this.#below(values.length)]!;
  }
}
