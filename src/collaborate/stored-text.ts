/**
 * The stored side of a page: reads what the database has, and writes what the editors made. The long work is in
 * database/text/page-text.ts, and runs in a thread.
 *
 * A read adds the stored state to the page and never replaces it. So a page loses nothing when somebody else writes the
 * document, and a node may read an old replica.
 */

import { decodeSnapshot, encodeSnapshot, encodeStateAsUpdate, type Snapshot, snapshot } from 'yjs';
import { beyondBudget, runJob, textWeight } from '../database/conflicts/merge-queue.ts';
import { contentBytesMax } from '../database/conflicts/merge-sides.ts';
import type { Database } from '../database/database.ts';
import type { AttachmentEdit, DocumentEdit } from '../database/model.ts';
import type { BodyRecord } from '../database/storage/records.ts';
import type { PageAndDocument, StoredEdits } from '../database/text/page-text.ts';
import { recordOf } from '../database/writing/edited-revision.ts';
import type { AttachmentStub } from '../document/document.ts';
import { commonAncestor } from '../document/graph/ancestors.ts';
import { encodeGraph } from '../document/graph/graph-codec.ts';
import type { Revision } from '../document/graph/revision.ts';
import { emptyGraph, indexOfRevision, nodeOf } from '../document/graph/revision-graph.ts';
import { includes, storedText } from '../document/text/live-text.ts';
import { failure } from '../errors/errors.ts';
import type { Tenant } from '../runtime/time-slices.ts';
import { type LiveLimits, tooManyPieces, tooMuch } from './limits.ts';
import type { OpenText } from './open-text.ts';

/** Marks changes of a page that came from its stored document. */
export const storedOrigin = 'stored';

/** Editors fill a page up to its limits. Versions, merges and the editors of other nodes add to that, and the page must still open. */
const piecesHeadroom = 1.25;

export interface StoredTextContext {
  /** The present replica. A switch or a fetched state replaces it. */
  readonly database: () => Database;
  readonly id: string;
  readonly documentBytesMax: number;
  readonly limits: LiveLimits;
}

/** The stored part of a page. */
export interface Taken {
  /** The leaves, the winner first, with commas between them. */
  readonly revisions: string;
  /** The edits of the page that stand for these leaves. Undefined while the page has taken in nothing. */
  readonly state?: Snapshot | undefined;
}

interface Taking {
  /** Throws when the page may not grow. */
  readonly mustHaveRoom: () => void;
  /** Called before anybody can edit the page again. @param isSame false if the page has more than the document */
  readonly onTaken: (isSame: boolean) => void;
}

export class StoredText {
  readonly #context: StoredTextContext;
  readonly #text: OpenText;
  readonly #tenant: Tenant;
  #taken: Taken | undefined;
  /** The leaves whose text the page has. Undefined while only another node knows which sides of a conflict these are. */
  #shown: readonly Revision[] | undefined;
  /** The last revision that the page has shown alone. Its editors are on that side of a conflict. */
  #own: Revision | undefined;

  constructor(context: StoredTextContext, text: OpenText) {
    this.#context = context;
    this.#text = text;
    this.#tenant = `database:${context.database().name}`;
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

  /** Whether the page has the text of these revisions, may still get it, or shows another side of their conflict. */
  standingOf(revisions: readonly Revision[]): 'shown' | 'awaited' | 'apart' {
    const { database, id } = this.#context;
    const graph = database().preview((turn) => turn.head(id)?.graph) ?? emptyGraph;
    const lacking = revisions.filter(
      (revision) => !this.#shown?.some((leaf) => commonAncestor(graph, [revision, leaf]) === revision),
    );
    if (lacking.length === 0) return 'shown';
    return this.isTaken && lacking.some((revision) => nodeOf(graph, revision)) ? 'apart' : 'awaited';
  }

  /** Whether the page has everything that is stored now. */
  get isTaken(): boolean {
    const { database, id } = this.#context;
    const found = database().read(id, { conflicts: true });
    if (found.kind !== 'found') return this.#taken?.revisions === '';
    const { conflicts = [], revision } = found.document;
    return this.#shown !== undefined && this.#taken?.revisions === [revision, ...conflicts].join();
  }

  get isDeleted(): boolean {
    const { database, id } = this.#context;
    return database().read(id).kind !== 'found';
  }

  /** Whether the document has every edit of the page. */
  async hasAll(): Promise<boolean> {
    const { database, id } = this.#context;
    const found = database().read(id, { conflicts: true });
    if (found.kind !== 'found' || (found.document.conflicts ?? []).length > 0) return false;
    const input = { body: found.document.body, page: encodeStateAsUpdate(this.#text.doc) };
    const weight = (input.body.length + input.page.length) * textWeight;
    return runJob({ tenant: this.#tenant, name: 'hasPage', read: () => ({ input, weight }) });
  }

  /** Adds what is stored to the page. Adds nothing if the page is closed meanwhile, or has come to other revisions. */
  async takeIn(taking: Taking): Promise<void> {
    const needed: Revision[] = [];
    let taken = this.#taken;
    const read = () => {
      taken = this.#taken;
      return this.#read(needed);
    };
    for (;;) {
      const result = await runJob({ tenant: this.#tenant, name: 'storedEdits', read });
      const isWanted = () => taken === this.#taken && !this.#text.doc.isDestroyed;
      if (result.kind === 'edits') return this.#text.inTurn(this.#tenant, () => this.#add(result, taking, isWanted));
      if (!isWanted()) return;
      needed.push(...this.#withOlder(result.revisions, needed.length));
    }
  }

  async #add(stored: StoredEdits, { mustHaveRoom, onTaken }: Taking, isWanted: () => boolean): Promise<void> {
    const { documentBytesMax, limits } = this.#context;
    const { edits, shown, sides } = stored;
    const text = this.#text;
    if (!isWanted()) return;
    if (edits === undefined)
      throw tooMuch('jsonDepthMax', 'The state of the text has values that are nested too deeply.');
    mustHaveRoom();
    const mustFit = (more: number) => {
      if (text.pieces + more > limits.piecesMax * piecesHeadroom) throw tooManyPieces();
    };
    mustFit(edits.pieces);
    if (text.isLongerThan(limits.stateBytesMax + 2 * documentBytesMax - edits.bytes))
      throw tooMuch('liveStateBytesMax', 'The text and its history are too long.');
    await text.apply(edits, { origin: storedOrigin, tenant: this.#tenant, mustGoOn: () => mustFit(0) });
    // Making room may have closed this page, and a write of the page may have ended meanwhile.
    if (!isWanted()) return;
    const state = decodeSnapshot(stored.state);
    this.#show(shown);
    this.#taken = { revisions: sides.join(), state };
    onTaken(sides.length < 2 && includes(state, snapshot(text.doc)));
  }

  /** An edit that stores the present state of the page. Undefined when the page has not taken in all that is stored. */
  async edit(): Promise<DocumentEdit | undefined> {
    const { documentBytesMax, id } = this.#context;
    if (!this.isTaken) return undefined;
    const { graph, records } = this.#contents([]);
    const isShown = new Set(this.#shown);
    const shown = graph.leaves
      .filter(({ deleted, revision }) => !deleted && isShown.has(revision))
      .map(({ revision }) => revision);
    const input = {
      sides: shown.map((revision) => records.get(revision)!),
      text: storedText(this.#text.doc),
    };
    const weight = input.sides.reduce((sum, { body }) => sum + body.length, input.text.yjs.length);
    const { areMergeable, body } = await runJob({
      tenant: this.#tenant,
      name: 'pageBody',
      read: () => ({ input, weight }),
    });
    if (body.length > documentBytesMax)
      throw failure('document_too_large', `The text of ${JSON.stringify(id)} is too long to be stored.`);
    return {
      id,
      base: shown[0],
      deleted: false,
      body,
      attachments: (input.sides[0]?.attachments ?? []).map(kept),
      ...(areMergeable && { sides: shown }),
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

  #read(needed: readonly Revision[]): { readonly input: PageAndDocument; readonly weight: number } {
    const { database } = this.#context;
    const { bytes, graph, records } = this.#contents(needed);
    const { revisions, state } = this.taken;
    const resolver = database().preview((turn) => turn.leaderless?.resolver) ?? database().resolver();
    const input = {
      page: encodeStateAsUpdate(this.#text.doc),
      taken: revisions === '' ? [] : (revisions.split(',') as Revision[]),
      takenState: state && encodeSnapshot(state),
      own: this.#own,
      graph: graph === emptyGraph ? undefined : encodeGraph(graph),
      records,
      isLastWriteWins: resolver === 'last-write-wins',
    };
    return {
      input,
      weight: (bytes + input.page.length) * textWeight + graph.nodes.length * graph.leaves.length,
    };
  }

  /** The contents of the live leaves, or else of the tombstones. Ancestors that do not fit beside them count as compacted. */
  #contents(ancestors: readonly Revision[]) {
    const { database, id } = this.#context;
    return database().preview((turn) => {
      const head = turn.head(id);
      const graph = head?.graph ?? emptyGraph;
      const records = new Map<Revision, BodyRecord | undefined>();
      let bytes = 0;
      const add = (revision: Revision) => {
        if (records.has(revision)) return;
        const record = head && bytes <= contentBytesMax ? recordOf(turn, head, revision) : undefined;
        bytes += record?.body.length ?? 0;
        records.set(revision, record && { attachments: record.attachments, body: record.body });
      };
      for (const { deleted, revision } of graph.leaves) if (deleted === head?.deleted) add(revision);
      if (bytes > contentBytesMax) throw beyondBudget('mergeHeapMegabytesMax');
      for (const revision of ancestors) add(revision);
      return { bytes, graph, records };
    });
  }

  /** A text without a state is followed back through many revisions. Each round gives twice as many, so that few rounds are needed. */
  #withOlder(revisions: readonly Revision[], count: number): readonly Revision[] {
    const { database, id } = this.#context;
    const { nodes } = database().preview((turn) => turn.head(id)?.graph) ?? emptyGraph;
    const from = indexOfRevision(nodes, revisions[0]!) + 1;
    return [...revisions, ...nodes.slice(from, from + count).map(({ revision }) => revision)];
  }
}

function kept({ digest, name }: AttachmentStub): AttachmentEdit {
  return { kind: 'keep', name, digest };
}
