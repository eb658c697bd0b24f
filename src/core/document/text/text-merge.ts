/**
 * Merges the collaborative (Yjs) texts of conflicting revisions, for the conflict rule `text` and for live documents.
 * The law: a merge has each word once that somebody wrote and nobody deleted, apart from its neighbours. Where that is
 * not certain, the conflict stays.
 *
 *     before   Hello world
 *     sides    Hello brave world │ Hello world!     merged   Hello brave world!
 *
 * 1. Yjs states that have each change in the same edits are joined (merge-seams.ts). That needs no ancestor, and never fails.
 * 2. An inferred edit (text-provenance.ts) may hold a change that another side has in other edits. So sides with different inferred
 *    edits, and sides whose edits would have to be inferred, are merged from the text of their ancestors (word-merge.ts).
 * 3. The text of a merge follows from the sides and their common ancestors. Nodes do not always know the same revisions in between.
 * 4. Merges in a row are counted. Two nodes may put the same lines in different orders, and each then takes the merge of the other
 *    one for a change. Without a limit they could go on for ever.
 * 5. A rich text has no inferred edits, and a whiteboard has no words. Yjs alone joins their states (rich-text-join.ts).
 * 6. The lines that a side has changed in a plain text become clashes if another side has converted that text to a rich one.
 */

import { type Doc, snapshot } from 'yjs';
import type { DigestFunction, RevisionId } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';
import { recordConcurrentLineEdits, recordLinesWrittenOverRichText } from './concurrent-line-edits.ts';
import { dropUnwantedTextHistory, keepsTextHistory } from './history-setting.ts';
import { mayOldReleaseEditsGarbleMerge } from './legacy-inferred-edits.ts';
import { findWordsLostInJoin, recordLostWords } from './lost-words.ts';
import { repairTextMergeSeams } from './merge-seams.ts';
import { flagRichText, hasRichTextFlag, isRichText, richTextFragmentNamesOf } from './rich-text.ts';
import { deletePlainText, wasTextEverConverted } from './rich-text-conversion.ts';
import { joinYjsDocsInto } from './rich-text-join.ts';
import {
  cloneYjsDoc,
  createEmptyYjsDoc,
  decodeStoredYjsState,
  editYjsTextAsNewAuthor,
  editYjsTextToMatch,
  hasSameTextFields,
  mergeYjsDocInto,
  plainTextOfYjsDoc,
  textAtYjsSnapshot,
  textFieldOfDocumentBody,
  yjsDocHasAllEditsOf,
  yjsDocHasTextOf,
  yjsDocOfDocumentBody,
  yjsDocToBodyFields,
} from './shared-text.ts';
import { splitTextIntoWords } from './text-diff.ts';
import { predatesTextErasure } from './text-erasures.ts';
import { listYjsTextPieces, yjsTextKey } from './text-pieces.ts';
import {
  inferredTextEditKeysOf,
  listRevisionsMergedIntoText,
  recordInferredTextEdit,
  recordRevisionsMergedIntoText,
  writeYjsTextMetadata,
} from './text-provenance.ts';
import { wasTextEditedLive } from './text-versions.ts';
import { areMergedWordCountsValid, doAnyTextsShareLine, threeWayMergeByWords } from './word-merge.ts';
import { intersectYjsSnapshots, unionYjsSnapshots } from './yjs-snapshots.ts';

const roundsName = 'tercet:rounds';
/** Leaders in a ring need about one round each. */
const roundsMax = 16;

export interface TextMergeAncestry {
  /** The nearest common ancestors that are stored. */
  readonly bodies: readonly JsonObject[];
  /** The text of everything that the sides share, if it is certain. */
  readonly text?: string | undefined;
  /** The sources of the states that clients have dropped since. */
  readonly sources?: readonly RevisionId[];
  /** Whether the sides are certainly the work of different writers, as a draft and the document that it is saved into. */
  readonly areApart?: boolean | undefined;
}

/** The fields of a merge that hold its text. */
export function mergeTextFields(
  sides: readonly JsonObject[],
  ancestry: TextMergeAncestry,
  digest: DigestFunction,
  revisions: readonly RevisionId[] = [],
): JsonObject | 'conflict' {
  const [first, texts] = [sides[0], sides.map(textFieldOfDocumentBody)];
  const { areApart, text: before } = ancestry;
  const areDrafts = areApart && before !== undefined && sides.every((side) => 'text' in side && !('yjs' in side));
  if (areDrafts && !texts.includes(before) && threeWayMergeByWords(before, texts) !== undefined)
    return { text: mergeConcurrentPlainTexts(before, texts, digest) };
  if (first === undefined || sides.every((side) => hasSameTextFields(side, first))) return pickTextFields(first ?? {});
  const doc = tryMergeSharedTexts(sides, ancestry, revisions, digest);
  return doc === undefined ? 'conflict' : yjsDocToBodyFields(doc);
}

/** The shared text of {@link mergeTextFields}. Undefined where the conflict stays. @param bodies at least one */
export function tryMergeSharedTexts(
  bodies: readonly JsonObject[],
  ancestry: TextMergeAncestry,
  revisions: readonly RevisionId[],
  digest: DigestFunction,
): Doc | undefined {
  const [sides, ancestors] = [bodies.map(openSide), ancestry.bodies.map(openSide)];
  const doc = isForYjsAlone([...sides, ...ancestors])
    ? tryJoinByYjsAlone(sides, ancestors, digest)
    : tryMergePlainTexts(sides, ancestors, ancestry, revisions, digest);
  if (doc !== undefined) dropUnwantedTextHistory(doc);
  return doc;
}

/** Rule 5. */
function isForYjsAlone(all: readonly Side[]): boolean {
  if (all.some(({ state }) => isRichText(state))) {
    const union = unionOf(all);
    return (
      hasRichTextFlag(union) || (isRichText(union) && all.every(({ body, state }) => yjsDocHasTextOf(state, body)))
    );
  }
  const hasNoWords = ({ state, text }: Side) => text === '' && listYjsTextPieces(state).length === 0;
  return all.some(({ state }) => !keepsTextHistory(state)) && all.every(hasNoWords);
}

/** Undefined when a side has words that the join would not show, or when the sides are apart by an erasure. */
function tryJoinByYjsAlone(sides: readonly Side[], ancestors: readonly Side[], digest: DigestFunction) {
  const changed = sides.filter(
    ({ body, text }) =>
      !ancestors.some((ancestor) => ancestor.text === text && [undefined, ancestor.body.yjs].includes(body.yjs)),
  );
  if (changed.length === 1 && changed[0]!.body.yjs === null) return yjsDocOfDocumentBody(changed[0]!.body, digest);
  const isPlain = ({ state }: Side) => !isRichText(state);
  const isConverted = changed.some(({ state }) => isRichText(state) && wasTextEverConverted(state));
  const before = isConverted && ancestors.every(isPlain) ? ancestors[0]?.text : undefined;
  const fits = ({ body, state, text }: Side) =>
    body.yjs !== null &&
    (text === '' || (isRichText(state) ? yjsDocHasTextOf(state, body) : before !== undefined)) &&
    !changed.some((other) => predatesTextErasure(state.store.clients, other.state.store.clients));
  if (!changed.every(fits)) return undefined;
  const doc = createEmptyYjsDoc();
  // Rule 6.
  const plain = before === undefined ? [] : changed.filter(isPlain);
  for (const { state } of plain) deletePlainText(state);
  const joined = changed.some(({ state }) => state.store.clients.size > 0) ? changed : ancestors;
  joinYjsDocsInto(
    doc,
    joined.map(({ state }) => state),
    digest,
  );
  for (const { text } of plain) recordLinesWrittenOverRichText(doc, before!, text, digest);
  flagRichText(doc, digest);
  return doc;
}

function unionOf(sides: readonly Side[]): Doc {
  const doc = createEmptyYjsDoc();
  for (const { state } of sides) mergeYjsDocInto(doc, state);
  return doc;
}

function tryMergePlainTexts(
  sides: readonly Side[],
  ancestors: readonly Side[],
  ancestry: TextMergeAncestry,
  revisions: readonly RevisionId[],
  digest: DigestFunction,
): Doc | undefined {
  const texts = sides.map(({ text }) => text);
  const roundsOfSides = sides.map(({ isPlain, state }) => (isPlain ? 0 : roundsOf(state)));
  const rounds = Math.min(...roundsOfSides);
  const join = joinOf(sides, ancestors, ancestry, digest);
  const outcome = chooseOutcome(join, ancestry, rounds);
  if (outcome.kind === 'conflict') return undefined;
  const doc = outcome.kind === 'one_state' ? bestStateOf(sides) : join.doc;
  // An app may have a rich text beside the plain one.
  if (sides.some(({ state }) => richTextFragmentNamesOf(state).length > 0)) {
    const all = [...sides, ...ancestors].map(({ state }) => ({ doc: state, state: snapshot(state) }));
    recordLostWords(doc, findWordsLostInJoin(doc, all), digest);
  }
  if (outcome.kind === 'corrected') {
    const known = snapshot(doc);
    // A first state follows the ancestor, because editors may have that one.
    if (known.sv.size === 0) editYjsTextToMatch(doc, ancestry.text ?? '', digest);
    recordInferredTextEdit(editYjsTextAsNewAuthor(doc, outcome.text, digest), known, digest);
  }
  if (join.textsDiffer && join.inferredSides > 1) recordConcurrentLineEdits(doc, ancestry.text!, texts, digest);
  // An earlier merge with this text brings no change. A record of it would call for one more merge, and so on for ever.
  const merged = revisions.filter((_, at) => texts[at] !== outcome.text || roundsOfSides[at] === 0);
  const sources = sides.flatMap(({ state }) => listRevisionsMergedIntoText(state));
  recordRevisionsMergedIntoText(doc, [...merged, ...sources, ...(ancestry.sources ?? [])], digest);
  const isNewRound = join.textsDiffer || outcome.kind === 'corrected';
  const round = Math.min(isNewRound ? rounds + 1 : rounds || 1, roundsMax);
  if (round > roundsOf(doc)) writeYjsTextMetadata(doc, roundsName, [`${sizeOf(doc)} ${round}`], true, digest);
  return doc;
}

type TextMergeOutcome =
  /** The join of the states has the right text. */
  | { readonly kind: 'joined'; readonly text: string }
  /** The join has to be edited until it has this text. */
  | { readonly kind: 'corrected'; readonly text: string }
  /** All sides have this text and their join has another one. The state of one side goes on. */
  | { readonly kind: 'one_state'; readonly text: string }
  | { readonly kind: 'conflict' };

/** @param rounds the merges in a row that all sides have been through (rule 4) */
function chooseOutcome(join: Join, ancestry: TextMergeAncestry, rounds: number): TextMergeOutcome {
  const { doc, inferredSides, sides, textsDiffer } = join;
  const joined = plainTextOfYjsDoc(doc);
  if (inferredSides === 0) return { kind: 'joined', text: joined };
  if (textsDiffer) {
    const text = rounds < roundsMax ? mergedWords(join, ancestry) : undefined;
    if (text === undefined) return { kind: 'conflict' };
    return { kind: text === joined ? 'joined' : 'corrected', text };
  }
  const { text } = sides[0]!;
  if (text === joined) return { kind: 'joined', text };
  // Nodes could correct the corrections of each other. So one of the states goes on, unless editors hold them.
  if (!wasTextEditedLive(doc) && sides.some(({ isPlain }) => !isPlain)) return { kind: 'one_state', text };
  return rounds < roundsMax ? { kind: 'corrected', text } : { kind: 'conflict' };
}

/** Merges texts that different writers have made of one text, like writes over HTTP. That never fails. */
export function mergeConcurrentPlainTexts(before: string, texts: readonly string[], digest: DigestFunction): string {
  const base = editYjsTextToMatch(createEmptyYjsDoc(), before, digest);
  const doc = cloneYjsDoc(base);
  const keepLines = texts.map((text, at) =>
    repairTextMergeSeams(
      doc,
      add(doc, editYjsTextToMatch(cloneYjsDoc(base), text, digest, String(at), 'writer')),
      digest,
    ),
  );
  const joined = plainTextOfYjsDoc(doc);
  return keepLines.every(Boolean) && areMergedWordCountsValid(before, texts, joined)
    ? joined
    : (threeWayMergeByWords(before, texts) ?? joined);
}

/** Returns both states as they were. */
function add(doc: Doc, state: Doc) {
  const pair = [snapshot(doc), snapshot(state)] as const;
  mergeYjsDocInto(doc, state);
  return pair;
}

interface Side {
  readonly body: JsonObject;
  readonly text: string;
  /** The state as the body has it; an empty one if it has none. */
  readonly state: Doc;
  /** Whether the state is old or missing, so that the edits would have to be inferred. */
  readonly isPlain: boolean;
}

function openSide(body: JsonObject): Side {
  const [text, own] = [textFieldOfDocumentBody(body), decodeStoredYjsState(body)];
  return {
    body,
    text,
    state: own ?? createEmptyYjsDoc(),
    isPlain: own === undefined || plainTextOfYjsDoc(own) !== text,
  };
}

interface Join {
  readonly sides: readonly Side[];
  readonly ancestors: readonly Side[];
  readonly textsDiffer: boolean;
  /** Has the edits of all states. */
  readonly doc: Doc;
  /** The number of sides with an inferred edit that another one lacks; infinite if the states do not tell what the sides have changed. */
  readonly inferredSides: number;
}

function joinOf(
  sides: readonly Side[],
  ancestors: readonly Side[],
  ancestry: TextMergeAncestry,
  digest: DigestFunction,
): Join {
  const inferredEdits = sides.map(({ state }) => inferredTextEditKeysOf(state));
  const shared = [...inferredEdits[0]!].filter((key) => inferredEdits.every((keys) => keys.has(key)));
  const inferredSides = inferredEdits.filter(({ size }) => size > shared.length).length;
  let areTrue =
    sides.every((side) => !side.isPlain && ancestors.every(({ state }) => yjsDocHasAllEditsOf(side.state, state))) &&
    // A plain text that no side has inferred was taken back, or inferred without a record.
    (shared.length > 0 || ancestors.every(({ state, text }) => plainTextOfYjsDoc(state) === text)) &&
    !areCopies(sides, ancestors);
  const doc = createEmptyYjsDoc();
  for (const { state } of areTrue ? sides : [...sides, ...ancestors]) {
    const pair = add(doc, state);
    areTrue &&=
      inferredSides < 2 &&
      repairTextMergeSeams(doc, pair, digest) &&
      !mayOldReleaseEditsGarbleMerge(doc, pair, ancestry.text);
  }
  const textsDiffer = sides.some(({ text }) => text !== sides[0]!.text);
  return { sides, ancestors, textsDiffer, doc, inferredSides: areTrue ? inferredSides : Number.POSITIVE_INFINITY };
}

/** Whether states without a common author may have been made of the same text. Together they would have that text twice. */
function areCopies(sides: readonly Side[], ancestors: readonly Side[]): boolean {
  const [first, ...others] = sides.map(({ state }) => state) as [Doc, ...Doc[]];
  const authors = listYjsTextPieces(first).map(({ id }) => id.client);
  if (others.every(({ store }) => authors.some((author) => store.clients.has(author)))) return false;
  if (ancestors.some(({ text }) => text !== '')) return true;
  return !sides.every(({ state }) => wasTextEditedLive(state)) && doAnyTextsShareLine(sides.map(({ text }) => text));
}

/** Rule 2. Undefined when the text is not certain. */
function mergedWords(join: Join, { text: before }: TextMergeAncestry) {
  const { doc, inferredSides, sides } = join;
  if (before === undefined || (wasTextEditedLive(doc) && hasDeletedRelayedWord(join))) return undefined;
  const texts = sides.map(({ text }) => text);
  const [merge, joined] = [threeWayMergeByWords(before, texts), plainTextOfYjsDoc(doc)];
  if (inferredSides > 1 || !wasTextEditedLive(doc)) return merge;
  // A single inferred edit seldom touches what people have typed, and their edits tell more than their texts.
  const unspaced = (text: string) => text.trim().split(/\s+/).join(' ');
  const isRight =
    merge === undefined ? areMergedWordCountsValid(before, texts, joined) : unspaced(merge) === unspaced(joined);
  return isRight ? joined : merge;
}

/** Whether a side has deleted a word that an editor has brought to another side, too. The ancestors know nothing of that word. */
function hasDeletedRelayedWord({ ancestors, doc, sides }: Join): boolean {
  const known = unionYjsSnapshots(ancestors.map(({ state }) => snapshot(state)));
  const old = new Set(
    [textAtYjsSnapshot(doc, known), ...ancestors.map(({ text }) => text)].flatMap(splitTextIntoWords),
  );
  return sides.some((side) => {
    const others = unionYjsSnapshots(sides.filter((other) => other !== side).map(({ state }) => snapshot(state)));
    const shared = textAtYjsSnapshot(
      doc,
      unionYjsSnapshots([known, intersectYjsSnapshots(snapshot(side.state), others)]),
    );
    const own = new Set(splitTextIntoWords(side.text));
    return splitTextIntoWords(shared).some((word) => !old.has(word) && !own.has(word));
  });
}

/** The longest state that reads as its side's text, which is the same on all nodes. */
function bestStateOf(sides: readonly Side[]): Doc {
  const states = sides.filter(({ isPlain }) => !isPlain).map(({ body }) => String(body.yjs));
  const [best] = states.sort((a, b) => b.length - a.length || (a < b ? 1 : -1));
  return decodeStoredYjsState({ yjs: best })!;
}

/** The number of merges since somebody has edited the text. */
function roundsOf(doc: Doc): number {
  const [records, size] = [doc.getMap(roundsName), sizeOf(doc)];
  let rounds = roundsMax;
  while (rounds > 0 && !records.has(`${size} ${rounds}`)) rounds--;
  return rounds;
}

/** The numbers of characters that were ever written and that are shown. No edit leads back to an earlier pair. */
function sizeOf(doc: Doc): string {
  const written = listYjsTextPieces(doc).reduce((sum, { length }) => sum + length, 0);
  return `${written} ${doc.getText(yjsTextKey).length}`;
}

/** A field `text` that is a number or an object is merged like any other field. */
export function isTextFieldMergeable(body: JsonObject): boolean {
  return typeof (body.text ?? '') === 'string';
}

export function haveSameTextAndEdits(a: JsonObject, b: JsonObject): boolean {
  if (a.text !== b.text) return false;
  const [one, other] = [decodeStoredYjsState(a), decodeStoredYjsState(b)];
  return one !== undefined && other !== undefined && yjsDocHasAllEditsOf(one, other) && yjsDocHasAllEditsOf(other, one);
}

export function hasAllTextEditsOf(body: JsonObject, other: JsonObject): boolean {
  const [all, some] = [decodeStoredYjsState(body), decodeStoredYjsState(other)];
  return some === undefined || (all !== undefined && yjsDocHasAllEditsOf(all, some));
}

export function omitTextFields({ text, yjs, ...others }: JsonObject): JsonObject {
  return others;
}

export function pickTextFields({ text, yjs }: JsonObject): JsonObject {
  return { ...(text !== undefined && { text }), ...(yjs !== undefined && { yjs }) };
}
