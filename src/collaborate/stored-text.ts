/**
 * The stored side of a page: reads what the database has, and writes what the editors made.
 *
 * A read adds the stored state to the page and never replaces it. So a page loses nothing when somebody else writes the
 * document, and a node may read an old replica.
 *
 * A page shows the merge of all sides of a conflict. If no merge is certain, it shows and continues one side, and the conflict stays.
 */

import { applyUpdate, type Doc, encodeStateAsUpdate, encodeStateVector, type Snapshot, snapshot } from 'yjs';
import type { Database } from '../database/database.ts';
import type { AttachmentEdit, DocumentEdit, DocumentRevision } from '../database/model.ts';
import { baseOf } from '../database/siblings.ts';
import { canonicalJson } from '../document/canonical-json.ts';
import type { AttachmentStub } from '../document/document.ts';
import { followed, shortenLineEnds } from '../document/followed-text.ts';
import { readJsonText } from '../document/json-text.ts';
import type { JsonObject } from '../document/json-values.ts';
import {
  addEdits,
  copyOf,
  emptyText,
  hasAllOf,
  openState,
  openText,
  plainTextOf,
  stateMember,
  storedText,
  type TextRevision,
  textMember,
  textWith,
} from '../document/live-text.ts';
import { certainMerge } from '../document/merged-text.ts';
import { ancestryIn, commonAncestor } from '../document/resolve.ts';
import { type Digest, generationOf, type Revision, revisionOf } from '../document/revision.ts';
import { nodeOf } from '../document/revision-graph.ts';
import { noteClashes } from '../document/text-clashes.ts';
import {
  guessesOf,
  keepSources,
  noteGuess,
  noteShownGuess,
  noteSources,
  sourcesOf,
} from '../document/text-sources.ts';
import { editsBeyond, editsOfAll } from '../document/text-states.ts';
import { failure } from '../errors.ts';

const depthMax = Number.MAX_SAFE_INTEGER;

/** Marks changes of a page that came from its stored document. */
export const storedOrigin = 'stored';

export interface StoredTextContext {
  readonly database: Database;
  readonly id: string;
  readonly digest: Digest;
  readonly documentBytesMax: number;
}

interface Side {
  readonly revision: Revision;
  readonly body: JsonObject;
  readonly attachments: readonly AttachmentStub[];
}

/** The stored part of a page. */
export interface Taken {
  /** The leaves, the winner first, with commas between them. */
  readonly revisions: string;
  /** The edits of the page that stand for these leaves. Nodes of earlier releases do not tell them. */
  readonly state?: Snapshot | undefined;
}

export class StoredText {
  readonly #context: StoredTextContext;
  #taken: Taken | undefined;
  /** The leaves whose text the page has. Undefined while only another node knows which sides of a conflict these are. */
  #shown: readonly Revision[] | undefined;
  /** The last revision that the page has shown alone. Its editors are on that side of a conflict. */
  #own: Revision | undefined;

  constructor(context: StoredTextContext) {
    this.#context = context;
  }

  get taken(): Taken {
    return this.#taken ?? { revisions: '' };
  }

  /** Another node has put these leaves into the text, and the page has that text now. */
  adopt(taken: Taken): void {
    if (this.#taken !== undefined) return;
    this.#taken = taken;
    if (taken.revisions !== '' && !taken.revisions.includes(',')) this.#show([taken.revisions as Revision]);
  }

  /** Whether the page has the changes of this revision. */
  shows(revision: Revision): boolean {
    return this.#shown?.some((leaf) => this.#descends({ leaf, from: revision })) === true;
  }

  /** Whether the page has everything that is stored now. */
  get isTaken(): boolean {
    const { database, id } = this.#context;
    const found = database.read(id, { conflicts: true });
    if (found.kind !== 'found') return this.#taken?.revisions === '';
    const { conflicts = [], revision } = found.document;
    return this.#shown !== undefined && this.#taken?.revisions === [revision, ...conflicts].join();
  }

  /** Whether the document has every edit of the page. */
  hasAllOf(doc: Doc): boolean {
    const [winner, ...others] = this.#sides();
    const stored = winner && openState(winner.body);
    return others.length === 0 && stored !== undefined && hasAllOf(stored, doc);
  }

  /** Adds what is stored to the page. Returns whether the page then has more than the document. */
  takeIn(doc: Doc): 'same' | 'more' {
    const sides = this.#sides();
    const merged = sides.length > 1 ? this.#merged(sides) : undefined;
    const isApart = sides.length > 1 && merged === undefined;
    const live = isApart ? [this.#ownSide(sides, doc)] : sides;
    const leaves = live.length > 0 ? live : this.#tombstones();
    const stored = this.#textOf(leaves, doc, { isApart, merged });
    this.#show(leaves.map(({ revision }) => revision));
    // A text that comes from the editors of this page has the line ends that they want.
    if (!hasAllOf(doc, stored)) shortenLineEnds(stored);
    this.#taken = { revisions: sides.map(({ revision }) => revision).join(), state: snapshot(stored) };
    applyUpdate(doc, encodeStateAsUpdate(stored, encodeStateVector(doc)), storedOrigin);
    const isSame = sides.length < 2 && hasAllOf(stored, doc);
    stored.destroy();
    return isSame ? 'same' : 'more';
  }

  /** An edit that stores the state of the page. Undefined when the page has not taken in all that is stored. */
  edit(doc: Doc): DocumentEdit | undefined {
    const { documentBytesMax, id } = this.#context;
    const sides = this.#sides();
    if (this.#taken?.revisions !== sides.map(({ revision }) => revision).join()) return undefined;
    const shown = sides.filter(({ revision }) => this.#shown?.includes(revision));
    const [base] = shown;
    const body = Buffer.from(canonicalJson({ ...base?.body, ...storedText(doc) }, depthMax));
    if (body.length > documentBytesMax)
      throw failure('document_too_large', `The text of ${JSON.stringify(id)} is too long to be stored.`);
    return {
      id,
      base: base?.revision,
      deleted: false,
      body,
      attachments: (base?.attachments ?? []).map(kept),
      ...(areMergeable(shown) && { sides: shown.map(({ revision }) => revision) }),
    };
  }

  wrote(revision: Revision, state: Snapshot): void {
    this.#taken = { revisions: revision, state };
    this.#show([revision]);
  }

  #show(leaves: readonly Revision[]): void {
    this.#shown = leaves;
    if (leaves.length === 1) [this.#own] = leaves;
  }

  /** The text of these leaves as further edits of the page, with notes of the edits that had to be guessed. */
  #textOf(
    leaves: readonly Side[],
    page: Doc,
    { isApart, merged }: { readonly isApart: boolean; readonly merged: Doc | undefined },
  ): Doc {
    const { digest } = this.#context;
    const { state } = this.taken;
    const text = merged ?? this.#united(leaves);
    const states = leaves.flatMap(({ body }) => openState(body) ?? []);
    const former = state !== undefined && this.#isContinuedBy(leaves) ? copyOf(page, state) : undefined;
    const origins = former === undefined ? states : [former, ...states];
    const known = editsOfAll(origins.map((each) => snapshot(each)));
    const guesses = new Set(origins.flatMap((each) => [...guessesOf(each)]));
    const stored = former === undefined ? text : followed(former, { text, states: () => states }, digest);
    const edits = editsBeyond(snapshot(stored), known);
    // A merge has noted its own guess.
    noteGuess(stored, merged === undefined ? known : editsOfAll([known, snapshot(merged)]), digest);
    if (edits !== undefined && [...guessesOf(stored)].some((key) => !guesses.has(key)))
      noteShownGuess(stored, { edits, revisions: leaves.map(({ revision }) => revision) }, digest);
    if (isApart) keepSources(stored, sourcesOf(text));
    noteSources(stored, sourcesOf(text), digest);
    return stored;
  }

  /** The side on which the editors are; the winner for a page that has just opened. */
  #ownSide(sides: readonly Side[], page: Doc): Side {
    const [own, { state }] = [this.#own, this.taken];
    const text = state && textWith(page, state);
    const isOwn = ({ body, revision }: Side) =>
      own === undefined ? plainTextOf(body) === text : this.#descends({ leaf: revision, from: own });
    return sides.find(isOwn) ?? sides[0]!;
  }

  #descends({ from, leaf }: Readonly<Record<'from' | 'leaf', Revision>>): boolean {
    const { database, id } = this.#context;
    return database.preview((turn) => {
      const graph = turn.head(id)?.graph;
      return graph !== undefined && commonAncestor(graph, [from, leaf]) === from;
    });
  }

  /** The text of a conflict. Undefined where the rule `text` gives up. */
  #merged(sides: readonly Side[]): Doc | undefined {
    const { database, digest, id } = this.#context;
    const live = sides.map(({ revision }) => revision);
    return database.preview((turn) => {
      const base = baseOf(turn, turn.head(id)!, live);
      const before = base.kind === 'known' ? (readJsonText(base.body) as JsonObject) : {};
      return certainMerge(
        sides.map(({ body }) => body),
        before,
        digest,
        ancestryIn(base),
        live,
      );
    });
  }

  /** The text of one side, or of tombstones. Every revision is an edit of its own, so it enters the page once. */
  #united(leaves: readonly Side[]): Doc {
    const { digest } = this.#context;
    const all = emptyText();
    const sources = { digest, parentOf: (revision: Revision) => this.#parentOf(revision) };
    for (const leaf of leaves) {
      const [before, text] = [snapshot(all), openText(leaf, sources)];
      addEdits(all, text);
      noteClashes(all, [before, snapshot(text)], digest);
    }
    return all;
  }

  /**
   * Whether these leaves were made of the revisions that the page has taken in. The leaves of an old replica were not. Nor is a
   * merge by last-write-wins, which drops words that nobody has deleted.
   */
  #isContinuedBy(leaves: readonly Side[]): boolean {
    const { database, id } = this.#context;
    if (this.taken.revisions === '') return true;
    const taken = this.taken.revisions.split(',') as Revision[];
    return database.preview((turn) => {
      const graph = turn.head(id)?.graph;
      if (graph === undefined || taken.some((revision) => nodeOf(graph, revision) === undefined))
        return false;
      const isMerged = graph.nodes.some(
        ({ parents, revision }) => parents.length > 1 && generationOf(revision) > generationOf(taken[0]!),
      );
      if (isMerged && (turn.leaderless?.resolver ?? database.resolver()) === 'last-write-wins') return false;
      return taken.some((former) =>
        leaves.some(({ revision }) => commonAncestor(graph, [former, revision]) === former),
      );
    });
  }

  /** The leaves that are not deleted, the winner first. */
  #sides(): readonly Side[] {
    const { database, id } = this.#context;
    const found = database.read(id, { conflicts: true });
    if (found.kind !== 'found') return [];
    const { conflicts = [] } = found.document;
    const others = conflicts.flatMap((revision) => {
      const other = database.read(id, { revision });
      return other.kind === 'found' ? [other.document] : [];
    });
    return [found.document, ...others].map(sideOf);
  }

  /** A deletion takes away the text that there was. What others type at the same time stays. */
  #tombstones(): readonly Side[] {
    const { database, id } = this.#context;
    return database
      .readOpenRevisions(id, 'all')
      .flatMap((leaf) => (leaf.kind === 'found' ? [sideOf(leaf.document)] : []));
  }

  #parentOf(revision: Revision): TextRevision | undefined {
    const { database, id } = this.#context;
    const found = database.read(id, { revision, path: true });
    if (found.kind !== 'found' || found.document.path === undefined) return undefined;
    const { ids, start } = found.document.path;
    if (ids[1] === undefined) return undefined;
    const parent = database.read(id, { revision: revisionOf(start - 1, ids[1]) });
    return parent.kind === 'found' ? sideOf(parent.document) : undefined;
  }
}

function sideOf({ attachments, body, revision }: DocumentRevision): Side {
  return { attachments, body: readJsonText(body) as JsonObject, revision };
}

function kept({ digest, name }: AttachmentStub): AttachmentEdit {
  return { kind: 'keep', name, digest };
}

/** Whether there are several sides, which differ in their texts alone. */
function areMergeable(sides: readonly Side[]): boolean {
  return sides.length > 1 && new Set(sides.map(besideText)).size === 1;
}

function besideText({ attachments, body }: Side): string {
  const others = Object.fromEntries(
    Object.entries(body).filter(([name]) => name !== textMember && name !== stateMember),
  );
  return canonicalJson([others, attachments.map(({ blob, name }) => [name, blob])], depthMax);
}
