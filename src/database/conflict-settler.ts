/**
 * Settles the conflicts of a multi-leader database by its rule, in the background. It handles new conflicts, and
 * existing ones after somebody chooses a rule.
 *
 * Every leader does this by itself, without asking others. document/resolve.ts explains why all nodes reach the same
 * result, and why that ends. The sides of a document with thousands of them are settled in parts. A conflict that the
 * rule cannot settle stays until the document changes.
 */

import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { ResolvableLeaf, ResolverRule } from '../document/resolve.ts';
import { settleLeaves } from '../document/resolve.ts';
import { generationMax, generationOf, type Revision } from '../document/revision.ts';
import { addRevision, type RevisionNode } from '../document/revision-graph.ts';
import { choicesOfSides } from '../document/text-ancestry.ts';
import { ruleNamed } from '../document/text-rule.ts';
import { derivedTombstone } from '../document/tree-projection.ts';
import { after, type DatabaseKeys, keyKinds, numberOf } from '../store/keys.ts';
import type { Store } from '../store/store.ts';
import type { ApplySettings } from './apply.ts';
import { settle } from './placing.ts';
import { decodeChange, type Head } from './records.ts';
import { type DatabaseSettings, resolverIn } from './settings.ts';
import { baseOf, resolvableLeaf } from './siblings.ts';
import type { Turn } from './turn.ts';

/** The greatest number of sides of one document that are settled together, and the approximate limit of their bytes. */
const sidesTogether = 500;
const bytesTogether = 16_000_000;
/**
 * While people type, nodes merge different sides of a text, and then each other's merges. A node that falls behind makes ever more
 * of them, and each one lengthens the state. So a node rests after a round, for a multiple of the time that its merges took. The
 * devices of the people merge meanwhile.
 */
const restPerWork = 20;
const restMsMax = 1_000;
/** A node may owe this much rest, so a single conflict is settled at once. */
const owedMsMax = 100;
const emptyBody = new TextEncoder().encode('{}');

interface SettlerContext {
  readonly keys: DatabaseKeys;
  readonly store: Store;
  readonly onBackgroundFailure: (work: string, cause: unknown) => void;
}

interface SettlerHost {
  /** Runs work that adds revisions to this document. */
  readonly rework: (id: string, work: (turn: Turn) => void) => Promise<void>;
  readonly settings: () => ApplySettings & DatabaseSettings;
  /** False while the list of conflicts is being made, and on a node that does not decide on writes. */
  readonly maySettle: () => boolean;
  /** Whether functions of design documents decide on writes. */
  readonly hasValidation: () => boolean;
}

export class ConflictSettler {
  readonly #context: SettlerContext;
  readonly #host: SettlerHost;
  /** All conflicts up to this sequence have been handled since the rule was chosen. */
  #seen = 0;
  #isAsked = false;
  readonly #stopping = new AbortController();
  /** The time at which the node has rested for all its merges of texts. */
  #restedAtMs = 0;
  #running: Promise<void> | undefined;

  constructor(context: SettlerContext, host: SettlerHost) {
    this.#context = context;
    this.#host = host;
  }

  /** Starts looking for new conflicts. */
  look(): void {
    this.#isAsked = true;
    this.#running ??= this.#run();
  }

  /** Handles all conflicts again, because a new rule may settle others. */
  beginAnew(): void {
    this.#seen = 0;
  }

  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  get #isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  async #run(): Promise<void> {
    try {
      while (this.#isAsked && !this.#isStopped) {
        this.#isAsked = false;
        if (this.#host.maySettle()) await this.#settleNew();
        await this.#rest();
      }
    } catch (cause) {
      // The next write starts another try.
      if (!this.#isStopped) this.#context.onBackgroundFailure('settling conflicts', cause);
    } finally {
      this.#running = undefined;
    }
  }

  #oweRest(begunMs: number): void {
    const nowMs = performance.now();
    const restedAtMs = Math.max(this.#restedAtMs, nowMs) + restPerWork * (nowMs - begunMs);
    this.#restedAtMs = Math.min(restedAtMs, nowMs + restMsMax);
  }

  async #rest(): Promise<void> {
    const restMs = this.#restedAtMs - performance.now() - owedMsMax;
    if (restMs > 0) await sleep(restMs, undefined, { signal: this.#stopping.signal });
  }

  async #settleNew(): Promise<void> {
    const { keys, store } = this.#context;
    const from = after(keys.ofNumber(keyKinds.conflict, this.#seen));
    for await (const entries of store.scan(keys.range(keyKinds.conflict, from), { keysOnly: true })) {
      for (const { key } of entries) {
        const resolver = resolverIn(this.#host.settings());
        if (resolver === 'keep' || this.#isStopped) return;
        // A merge says what no side said, and has no author whom the functions could judge. People settle the conflict instead.
        if (resolver !== 'last-write-wins' && this.#host.hasValidation()) return;
        const sequence = numberOf(key);
        const change = store.get(keys.ofNumber(keyKinds.sequence, sequence));
        // Undefined when the document has changed since. It then comes again at a later place.
        if (change !== undefined) await this.#settleOne(decodeChange(change).id, resolver);
        this.#seen = Math.max(this.#seen, sequence);
      }
    }
  }

  /** A try with long texts takes a good part of a second, so other work runs between two tries. */
  async #settleOne(id: string, rule: ResolverRule): Promise<void> {
    for (let choice = 0; !this.#isStopped; choice++) {
      let isOver = true;
      await this.#host.rework(id, (turn) => {
        const begunMs = performance.now();
        isOver = settleInTurn(turn, id, { choice, rule }, this.#host.settings());
        if (rule === 'text') this.#oweRest(begunMs);
      });
      if (isOver) return;
      await nextTurn();
    }
  }
}

/** Tries one choice of sides. Returns false if that has changed nothing, and a further choice is left. */
function settleInTurn(
  turn: Turn,
  id: string,
  { choice, rule }: { readonly choice: number; readonly rule: ResolverRule },
  settings: ApplySettings,
): boolean {
  const head = turn.head(id);
  if (head === undefined) return true;
  const all = someSides(turn, head);
  // A revision of the last generation cannot have a child.
  if (all.length < 2 || all.some(({ revision }) => generationOf(revision) >= generationMax)) return true;
  const [leaves, next] = (rule === 'text' ? choicesOfSides(all) : [all]).slice(choice);
  return leaves === undefined || settleSides(turn, head, { leaves, rule }, settings) || next === undefined;
}

/** Returns whether the document has changed. It then comes again, if it has further sides. */
function settleSides(
  turn: Turn,
  head: Head,
  { leaves, rule }: { readonly leaves: readonly ResolvableLeaf[]; readonly rule: ResolverRule },
  settings: ApplySettings,
): boolean {
  const live = leaves.map(({ revision }) => revision);
  const base = rule === 'last-write-wins' ? ({ kind: 'none' } as const) : baseOf(turn, head, live);
  const settlement = settleLeaves(ruleNamed(rule), { leaves, base }, settings.digest);
  if (settlement.kind === 'ended') end(turn, head, settlement.revisions, settings);
  if (settlement.kind !== 'merged') return settlement.kind === 'ended';
  const { deleted, parents, revision, stamp } = settlement.revision;
  const attachments = settlement.revision.attachments.map((stub) => {
    const isInherited = leaves[0]?.attachments.some(
      ({ blob, name }) => blob === stub.blob && name === stub.name,
    );
    // A content from another side is new on the branch that continues.
    return isInherited === true ? stub : { ...stub, revpos: generationOf(revision) };
  });
  if (!attachments.every((stub) => turn.willNameBlob(stub.blob))) return false;
  const { graph } = addRevision(head.graph, { revision, parents, deleted, stored: true });
  const { body } = settlement.revision;
  settle(turn, head.id, head, graph, { revision, record: { attachments, body, stamp } }, settings);
  return true;
}

/** The best live leaves, at least two if there are so many. Nodes with the same leaves choose the same ones. */
function someSides(turn: Turn, head: Head) {
  const sides: ReturnType<typeof resolvableLeaf>[] = [];
  let bytes = 0;
  for (const leaf of head.graph.leaves) {
    if (leaf.deleted || sides.length === sidesTogether || (sides.length > 1 && bytes > bytesTogether)) break;
    const side = resolvableLeaf(turn, head, leaf);
    bytes += side.body.length;
    sides.push(side);
  }
  return sides;
}

/** Ends these leaves with derived tombstones, which are the same on every node. */
function end(turn: Turn, before: Head, revisions: readonly Revision[], settings: ApplySettings): void {
  const { id } = before;
  for (const parent of revisions) {
    const head = turn.head(id) ?? before;
    const revision = derivedTombstone(parent, settings.digest);
    const node: RevisionNode = { revision, parents: [parent], deleted: true, stored: true };
    const { graph } = addRevision(head.graph, node);
    settle(turn, id, head, graph, { revision, record: { attachments: [], body: emptyBody } }, settings);
  }
}
