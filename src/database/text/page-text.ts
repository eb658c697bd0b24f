/**
 * The long work of a page, which is a document that is open for live editing (collaborate/stored-text.ts). It takes and gives plain
 * data, so that a thread can do it.
 *
 * A page shows the merge of all sides of a conflict. If no merge is certain, it shows and continues one side, and the conflict stays.
 */

import {
  applyUpdate,
  createSnapshot,
  type Doc,
  decodeSnapshot,
  decodeStateVector,
  encodeSnapshot,
  encodeStateAsUpdate,
  encodeStateVector,
  type Snapshot,
  snapshot,
} from 'yjs';
import { commonAncestor } from '../../document/graph/ancestors.ts';
import { decodeGraph } from '../../document/graph/graph-codec.ts';
import { generationOf, type Revision } from '../../document/graph/revision.ts';
import { emptyGraph, nodeOf, type RevisionGraph } from '../../document/graph/revision-graph.ts';
import { isDerivedTombstone, mergedParentOf, treeLeaves } from '../../document/graph/tree-projection.ts';
import { canonicalStoredJson } from '../../document/json/canonical-json.ts';
import { readJsonText } from '../../document/json/json-text.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import { type EditSteps, editSteps } from '../../document/text/edit-steps.ts';
import { followed, shortenLineEnds } from '../../document/text/followed-text.ts';
import { mendJoin } from '../../document/text/joined-text.ts';
import { addVersion } from '../../document/text/live-history.ts';
import {
  addEdits,
  copyOf,
  emptyText,
  hasAllOf,
  openState,
  openText,
  plainTextOf,
  type TextRevision,
  textWith,
} from '../../document/text/live-text.ts';
import { certainMerge, withoutText } from '../../document/text/merged-text.ts';
import { takeBackGuesses } from '../../document/text/returning-text.ts';
import { ancestryOf } from '../../document/text/text-ancestry.ts';
import {
  guessesOf,
  keepSources,
  noteGuess,
  noteShownGuess,
  noteSources,
  shownGuessesBeyond,
  sourcesOf,
} from '../../document/text/text-sources.ts';
import { editsBeyond, editsOfAll, sharedBy } from '../../document/text/text-states.ts';
import { assert } from '../../errors/errors.ts';
import { digest128 as digest } from '../../runtime/digest.ts';
import type { Needs } from '../conflicts/merge-sides.ts';
import type { BodyRecord } from '../storage/records.ts';

export interface PageAndDocument {
  /** All edits of the page. */
  readonly page: Uint8Array;
  /** The leaves that the page has taken in, and the snapshot of the edits that stand for them. */
  readonly taken: readonly Revision[];
  readonly takenState: Uint8Array | undefined;
  /** The last revision that the page has shown alone. Its editors are on that side of a conflict. */
  readonly own: Revision | undefined;
  /** Undefined for a document that was never written. */
  readonly graph: Uint8Array | undefined;
  /** The leaves, and the ancestors that were asked for; undefined for one that is not stored. */
  readonly records: ReadonlyMap<Revision, BodyRecord | undefined>;
  readonly isLastWriteWins: boolean;
}

export interface StoredEdits {
  readonly kind: 'edits';
  /** The edits that the page lacks. Undefined when their values are nested too deeply. */
  readonly edits: EditSteps | undefined;
  /** The snapshot of the edits that stand for the document. */
  readonly state: Uint8Array;
  /** The leaves that are not deleted, the winner first. */
  readonly sides: readonly Revision[];
  /** The leaves whose text the page has with these edits. */
  readonly shown: readonly Revision[];
}

/** Turns what is stored into further edits of the page. */
export function storedEdits(given: PageAndDocument): StoredEdits | Needs {
  try {
    return new Reading(given).edits();
  } catch (error) {
    if (error instanceof Lacking) return { kind: 'needs', revisions: [error.revision] };
    throw error;
  }
}

/** Ends a reading that has come to an ancestor whose content it was not given. */
class Lacking extends Error {
  readonly revision: Revision;

  constructor(revision: Revision) {
    super(`the content of ${revision} was not given`);
    this.revision = revision;
  }
}

class Reading {
  readonly #given: PageAndDocument;
  readonly #graph: RevisionGraph;
  readonly #state: Snapshot | undefined;
  #pageDoc: Doc | undefined;

  constructor(given: PageAndDocument) {
    this.#given = given;
    this.#graph = given.graph === undefined ? emptyGraph : decodeGraph(given.graph);
    this.#state = given.takenState && decodeSnapshot(given.takenState);
  }

  edits(): StoredEdits {
    const sides = this.#stored(this.#graph.leaves.filter(({ deleted }) => !deleted));
    const merged = sides.length > 1 ? this.#merged(sides) : undefined;
    const isApart = sides.length > 1 && merged === undefined;
    const live = isApart ? [this.#ownSide(sides)] : sides;
    // A deletion takes away the text that there was. What others type at the same time stays.
    const leaves = live.length > 0 ? live : this.#stored(treeLeaves(this.#graph, digest));
    const stored = this.#broughtText(leaves) ?? this.#textOf(leaves, merged, isApart);
    // A text that comes from the editors of this page has the line ends that they want.
    if (!hasAllOf(this.#page, stored)) shortenLineEnds(stored);
    return {
      kind: 'edits',
      edits: editSteps([encodeStateAsUpdate(stored, encodeStateVector(this.#page))]),
      state: encodeSnapshot(snapshot(stored)),
      sides: sides.map(({ revision }) => revision),
      shown: leaves.map(({ revision }) => revision),
    };
  }

  /** A reading that ends early does not need the page. */
  get #page(): Doc {
    this.#pageDoc ??= opened(this.#given.page);
    return this.#pageDoc;
  }

  /** The text of these leaves as further edits of the page, with notes of the edits that had to be guessed. */
  #textOf(leaves: readonly TextRevision[], merged: Doc | undefined, isApart: boolean): Doc {
    const state = this.#state;
    const revisions = leaves.map(({ revision }) => revision);
    const text = merged ?? this.#united(leaves);
    const states = leaves.flatMap(({ body }) => openState(body) ?? []);
    const former = state !== undefined && this.#isContinuedBy(leaves) ? copyOf(this.#page, state) : undefined;
    const origins = former === undefined ? states : [former, ...states];
    const known = editsOfAll(origins.map((each) => snapshot(each)));
    const guesses = new Set(origins.flatMap((each) => [...guessesOf(each)]));
    const stored = former === undefined ? text : followed(former, { text, states }, digest);
    const edits = editsBeyond(snapshot(stored), known);
    // A merge has noted its own guess.
    noteGuess(stored, merged === undefined ? known : editsOfAll([known, snapshot(merged)]), digest);
    const news = [...guessesOf(stored)].filter((key) => !guesses.has(key)).sort();
    if (edits !== undefined && news.length > 0) noteShownGuess(stored, { edits, revisions }, news, digest);
    if (isApart) keepSources(stored, [...revisions, ...sourcesOf(text)]);
    noteSources(stored, sourcesOf(text), digest);
    return stored;
  }

  /** The stored text as it was, if editors have brought the guess of another node for these leaves. A second guess would double it. */
  #broughtText(leaves: readonly TextRevision[]): Doc | undefined {
    const state = this.#state;
    if (state === undefined) return undefined;
    const brought = shownGuessesBeyond(this.#page, state).flatMap(({ revisions }) => revisions);
    const news = leaves.filter(({ revision }) => !this.#given.taken.includes(revision));
    const isBrought = ({ body, revision }: TextRevision) =>
      brought.includes(revision) && hasAllOf(this.#page, openState(body) ?? emptyText());
    return news.length > 0 && news.every(isBrought) ? copyOf(this.#page, state) : undefined;
  }

  /** The side on which the editors are; the winner for a page that has just opened. */
  #ownSide(sides: readonly TextRevision[]): TextRevision {
    const { own } = this.#given;
    const text = this.#state && textWith(this.#page, this.#state);
    const isOwn = ({ body, revision }: TextRevision) =>
      own === undefined ? plainTextOf(body) === text : commonAncestor(this.#graph, [own, revision]) === own;
    return sides.find(isOwn) ?? sides[0]!;
  }

  /** The text of a conflict. Undefined where the rule `text` gives up. */
  #merged(sides: readonly TextRevision[]): Doc | undefined {
    const live = sides.map(({ revision }) => revision);
    const bodyOf = (revision: Revision) => this.#read(revision)?.body;
    const bodies = sides.map(({ body }) => body);
    return certainMerge(bodies, ancestryOf(this.#graph, live, bodyOf), live, digest);
  }

  /** The text of one side, or of tombstones. Every revision is an edit of its own, so it enters the page once. */
  #united(leaves: readonly TextRevision[]): Doc {
    const all = emptyText();
    const sources = { digest, parentOf: (revision: Revision) => this.#parentOf(revision) };
    for (const leaf of leaves) addEdits(all, openText(leaf, sources));
    return all;
  }

  /**
   * Whether these leaves were made of the revisions that the page has taken in. The leaves of an old replica were not. Nor is a
   * merge by last-write-wins, which drops words that nobody has deleted.
   */
  #isContinuedBy(leaves: readonly TextRevision[]): boolean {
    const [graph, { isLastWriteWins, taken }] = [this.#graph, this.#given];
    if (taken.length === 0) return true;
    if (taken.some((revision) => nodeOf(graph, revision) === undefined)) return false;
    const isMerged = graph.nodes.some(
      ({ parents, revision }) => parents.length > 1 && generationOf(revision) > generationOf(taken[0]!),
    );
    if (isMerged && isLastWriteWins) return false;
    return taken.some((former) => leaves.some(({ revision }) => commonAncestor(graph, [former, revision]) === former));
  }

  #parentOf(revision: Revision): TextRevision | undefined {
    const parent = nodeOf(this.#graph, revision)?.parents[0] ?? mergedParentOf(this.#graph, revision, digest);
    return parent && this.#read(parent);
  }

  #stored(all: readonly { readonly revision: Revision }[]): readonly TextRevision[] {
    return all.flatMap(({ revision }) => this.#read(revision) ?? []);
  }

  #read(revision: Revision): TextRevision | undefined {
    const { records } = this.#given;
    const node = nodeOf(this.#graph, revision);
    if (node?.stored === true && !records.has(revision)) throw new Lacking(revision);
    const record = records.get(revision);
    if (record !== undefined) return { revision, body: parsed(record.body) };
    const isDerived = node === undefined && isDerivedTombstone(this.#graph, revision, digest);
    return isDerived ? { revision, body: {} } : undefined;
  }
}

interface Reunion {
  /** All edits of the page, and snapshots of it before and after it took the edits that were made apart. */
  readonly page: Uint8Array;
  readonly before: Uint8Array;
  readonly after: Uint8Array;
  /** The state vector that the sender has told, and the snapshot of the edits that it has sent then. */
  readonly known: Uint8Array;
  readonly reach: Uint8Array;
  /** Whether the sender has guesses for revisions that the page has, too. */
  readonly isOutdated: boolean;
}

/** The edits that take back an editor's outdated guesses, or mend the places where the edits of both sides meet. */
export function reunionEdits({ after, isOutdated, known, page, ...given }: Reunion): EditSteps {
  const [before, reach] = [decodeSnapshot(given.before), decodeSnapshot(given.reach)];
  const theirs = createSnapshot(reach.ds, decodeStateVector(known));
  // The person may have typed since the editor told its state.
  const editor = editsOfAll([theirs, reach]);
  return editsOf(copyOf(opened(page), decodeSnapshot(after)), (doc) => {
    if (!isOutdated || !takeBackGuesses(doc, before, editor, digest))
      mendJoin(doc, [before, sharedBy(editor, snapshot(doc))], digest);
  });
}

interface NewVersion {
  readonly page: Uint8Array;
  /** The number under which the page writes its versions. */
  readonly client: number;
  readonly timeMs: number;
  readonly by: readonly string[];
  readonly names: ReadonlyMap<number, string>;
}

/** The edits that add a version to the history. */
export function versionEdits({ by, client, names, page, timeMs }: NewVersion): EditSteps {
  return editsOf(opened(page), (doc) => {
    doc.clientID = client;
    addVersion(doc, { by, timeMs, nameOf: (author) => names.get(author) });
  });
}

function editsOf(doc: Doc, change: (doc: Doc) => void): EditSteps {
  const updates: Uint8Array[] = [];
  doc.on('update', (update: Uint8Array) => updates.push(update));
  change(doc);
  const steps = editSteps(updates);
  assert(steps !== undefined, 'Yjs can read the edits that it has written');
  return steps;
}

/** Whether the state in a body has every edit of the page. */
export function hasPage({ body, page }: Readonly<Record<'body' | 'page', Uint8Array>>): boolean {
  const stored = openState(parsed(body));
  return stored !== undefined && hasAllOf(stored, opened(page));
}

/** The first side with the text of the page, and whether there are several sides, which differ in their texts alone. */
export function pageBody({ sides, text }: Readonly<{ sides: readonly BodyRecord[]; text: JsonObject }>) {
  const bodies = sides.map(({ body }) => parsed(body));
  const besideText = ({ attachments }: BodyRecord, at: number) =>
    canonicalStoredJson([withoutText(bodies[at]!), attachments.map(({ blob, name }) => [name, blob])]);
  return {
    body: new TextEncoder().encode(canonicalStoredJson({ ...bodies[0], ...text })),
    areMergeable: sides.length > 1 && new Set(sides.map(besideText)).size === 1,
  };
}

function opened(update: Uint8Array): Doc {
  const doc = emptyText();
  applyUpdate(doc, update);
  return doc;
}

function parsed(body: Uint8Array): JsonObject {
  return readJsonText(body) as JsonObject;
}
