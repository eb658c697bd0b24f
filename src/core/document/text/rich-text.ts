/**
 * Reads and restores the rich text that editors such as Tiptap keep in XML fragments of a Yjs document. The field `text` of such a
 * document has its words, with each block on a line of its own.
 *
 *     <heading>Plan</heading><paragraph>Buy <bold>tea</bold></paragraph>        Plan⏎Buy tea
 *
 * 1. The words follow from the edits alone, so all replicas find the same ones.
 * 2. Words become edits of a rich text only if its editor asks for that (rich-text-conversion.ts). Only the editor's schema knows which
 *    blocks and formats they may have.
 * 3. A document has one text: a plain one with words stays the text, and a rich one that was stored stays it too. Releases up to 0.4.0
 *    copy the words of a rich text into the plain one, so a flag in the state tells that the plain one does not count.
 * 4. An app may write a `text` of its own beside its fragments. A state without the flag then has a plain text, and an editor that
 *    writes into the plain text removes the flag.
 */

import {
  AbstractType,
  ContentDeleted,
  ContentString,
  ContentType,
  type Doc,
  type ID,
  type Item,
  isDeleted,
  type Snapshot,
  snapshot,
  typeListToArraySnapshot,
  typeMapGetAllSnapshot,
  XmlElement,
  XmlText,
} from 'yjs';
import { failure } from '../../errors/errors.ts';
import type { DigestFunction } from '../graph/revision.ts';
import { diffTextByLines } from './text-diff.ts';
import { isTextPieceInYjsSnapshot, yjsTextKey } from './text-pieces.ts';
import { writeYjsTextMetadata } from './text-provenance.ts';

export const richTextFlagName = 'tercet:rich';
const flagKey = 'rich';
/** Yjs calls itself for each level of the blocks that it inserts. */
const copyDepthMax = 256;
const lineBreakName = /^hard_?break$/i;

/** The names of the fragments, in the order of their words. Yjs does not store the kind of a type at the root, so its content tells. */
export function richTextFragmentNamesOf(doc: Doc): readonly string[] {
  const names: string[] = [];
  for (const [name, root] of doc.share) {
    let item = root._start;
    while (item?.content instanceof ContentDeleted) item = item.right;
    if (name !== yjsTextKey && item !== null && typeIn(item) instanceof XmlElement) names.push(name);
  }
  return names.sort();
}

/** Invariant 3. */
export function isRichText(doc: Doc): boolean {
  return hasRichTextFlag(doc) || lacksRichTextFlag(doc);
}

export function hasRichTextFlag(doc: Doc): boolean {
  return doc.getMap(richTextFlagName).has(flagKey);
}

export function lacksRichTextFlag(doc: Doc): boolean {
  if (doc.getText(yjsTextKey).length > 0 || hasRichTextFlag(doc)) return false;
  return richTextFragmentNamesOf(doc).some((name) => {
    let item = doc.share.get(name)!._start;
    while (item?.deleted) item = item.right;
    return item !== null;
  });
}

/** Does nothing to a plain text. */
export function flagRichText(doc: Doc, digest: DigestFunction): void {
  if (lacksRichTextFlag(doc)) writeYjsTextMetadata(doc, richTextFlagName, [flagKey], true, digest);
}

export function unflagRichText(doc: Doc): void {
  if (hasRichTextFlag(doc)) doc.getMap(richTextFlagName).delete(flagKey);
}

export function wordsOfRichText(doc: Doc): string {
  let [words, last] = ['', undefined as object | undefined];
  for (const { line, text } of runsOf(doc, [(item) => !item.deleted])) {
    words += last === undefined || last === line[0] ? text : `\n${text}`;
    last = line[0];
  }
  return words;
}

export interface RichTextChange {
  readonly text: string;
  /** Absent for text that both states have. */
  readonly change: 'added' | 'removed' | undefined;
  /** Absent for the end of a line, which nobody has typed. */
  readonly id?: ID;
}

/** The words of two states in one list. */
export function diffRichText(doc: Doc, from: Snapshot, to: Snapshot): readonly RichTextChange[] {
  const changeOf = ([was, is]: readonly unknown[]): RichTextChange['change'] =>
    was && is ? undefined : is ? 'added' : 'removed';
  const views = [from, to].map(
    (state) => (item: Item) => isTextPieceInYjsSnapshot(state, item) && !isDeleted(state.ds, item.id),
  );
  return doc.transact(() => {
    // Yjs splits all pieces at the bounds of the states that it shows, until the transaction ends.
    doc.getText(yjsTextKey).toDelta(to, from);
    const changes: RichTextChange[] = [];
    let last: Lines = [];
    /** The latest line end that only one state has so far, while only words of that state follow it. */
    let open: number | undefined;
    for (const { id, line, text } of runsOf(doc, views)) {
      const breaks = line.map((own, at) => own && last[at] && own !== last[at]);
      const [change, ofBreak] = [changeOf(line), changeOf(breaks)];
      if (breaks.some(Boolean)) {
        // The first word of a line is replaced, and its line end stays.
        if (open !== undefined && ofBreak !== undefined && ofBreak !== changes[open]!.change)
          changes[open] = { text: '\n', change: undefined };
        else open = changes.push({ text: '\n', change: ofBreak }) - 1;
      }
      if (open !== undefined && (change === undefined || change !== changes[open]!.change)) open = undefined;
      changes.push({ text, change, id });
      last = line.map((own, at) => own ?? last[at]);
    }
    return changes;
  });
}

/** For each view, an object that stands for a line. Undefined where the view does not show the line. */
type Lines = readonly (object | undefined)[];

/** The runs of characters that some view shows. An editor may nest blocks to any depth, so this function does not call itself. */
function* runsOf(
  doc: Doc,
  views: readonly ((item: Item) => boolean)[],
): Generator<{ readonly id: ID; readonly text: string; readonly line: Lines }> {
  const path = richTextFragmentNamesOf(doc)
    .toReversed()
    .map((name) => ({ next: doc.share.get(name)!._start, line: views.map(() => ({})) as Lines }));
  for (let level = path.at(-1); level !== undefined; level = path.at(-1)) {
    const item = level.next;
    if (item === null) {
      path.pop();
      continue;
    }
    level.next = item.right;
    const line = level.line.map((own, at) => (views[at]!(item) ? own : undefined));
    if (!line.some(Boolean)) continue;
    const type = typeIn(item);
    if (item.content instanceof ContentString) yield { id: item.id, text: item.content.str, line };
    else if (type instanceof XmlText) path.push({ next: type._start, line });
    else if (!(type instanceof XmlElement)) continue;
    else if (lineBreakName.test(type.nodeName)) level.line = level.line.map((own, at) => (line[at] ? {} : own));
    else path.push({ next: type._start, line: line.map((own) => own && {}) });
  }
}

function typeIn({ content }: Item): unknown {
  return content instanceof ContentType ? content.type : undefined;
}

/** A part of a rich text with its formats, apart from any document. */
type RichTextNode = { readonly attributes: Readonly<Record<string, unknown>> } & (
  | { readonly name: string; readonly children: readonly RichTextNode[] }
  | { readonly delta: readonly { readonly insert: unknown }[] }
);

/** The blocks of each fragment. */
export type RichTextContent = ReadonlyMap<string, readonly RichTextNode[]>;

/** The blocks that all schemas of Tiptap have, one for each line. */
export function paragraphsOfPlainText(text: string, fragment = 'default'): RichTextContent {
  const paragraphOf = (insert: string): RichTextNode => ({
    attributes: {},
    name: 'paragraph',
    children: insert === '' ? [] : [{ attributes: {}, delta: [{ insert }] }],
  });
  return new Map([[fragment, text.split(/\r?\n/).map(paragraphOf)]]);
}

/** @throws TercetError when a copy would lack a part */
export function readRichText(doc: Doc, state = snapshot(doc)): RichTextContent {
  const childrenOf = (parent: Parameters<typeof typeListToArraySnapshot>[0], depth = 0): RichTextNode[] =>
    typeListToArraySnapshot(parent, state).map((child) => {
      if (depth >= copyDepthMax)
        throw failure('bad_request', 'The blocks of the rich text are nested too deeply for a copy.');
      if (!(child instanceof XmlElement || child instanceof XmlText)) throw uncopyableError();
      const attributes = typeMapGetAllSnapshot(child, state);
      const delta: readonly { insert: unknown }[] = child instanceof XmlText ? child.toDelta(state) : [];
      const values = [...Object.values(attributes), ...delta.map(({ insert }) => insert)];
      if (values.some((value) => value instanceof AbstractType)) throw uncopyableError();
      if (child instanceof XmlText) return { attributes, delta };
      return { attributes, name: child.nodeName, children: childrenOf(child, depth + 1) };
    });
  return doc.transact(
    () => new Map(richTextFragmentNamesOf(doc).map((name) => [name, childrenOf(doc.share.get(name)!)])),
  );
}

function uncopyableError(): Error {
  return failure('bad_request', 'The rich text embeds shared types of Yjs, which Tercet cannot copy.');
}

/** Replaces only the blocks that differ, so the cursors and edits of others in the rest stay. To be called in a transaction. */
export function writeRichText(doc: Doc, wanted: RichTextContent): void {
  const present = readRichText(doc);
  const linesOf = (blocks: readonly RichTextNode[] = []) =>
    blocks.map((block) => `${JSON.stringify(block)}\n`).join('');
  const count = (lines: string) => lines.split('\n').length - 1;
  for (const name of new Set([...present.keys(), ...wanted.keys()])) {
    const [fragment, before, blocks] = [doc.getXmlFragment(name), linesOf(present.get(name)), wanted.get(name) ?? []];
    let [position, passed] = [0, 0];
    for (const { index, insert, remove } of diffTextByLines(before, linesOf(blocks))) {
      position += count(before.slice(passed, index));
      fragment.delete(position, count(remove));
      fragment.insert(position, blocks.slice(position, position + count(insert)).map(createYjsNode));
      [position, passed] = [position + count(insert), index + remove.length];
    }
  }
}

/** The document can then get a text of either kind. */
export function deleteRichText(doc: Doc): void {
  for (const fragment of richTextFragmentNamesOf(doc).map((name) => doc.getXmlFragment(name)))
    fragment.delete(0, fragment.length);
  unflagRichText(doc);
}

function createYjsNode(node: RichTextNode): XmlElement | XmlText {
  const made = 'name' in node ? new XmlElement(node.name) : new XmlText();
  for (const [name, value] of Object.entries(node.attributes)) made.setAttribute(name, value as string);
  if ('name' in node) (made as XmlElement).insert(0, node.children.map(createYjsNode));
  else (made as XmlText).applyDelta([...node.delta]);
  return made;
}
