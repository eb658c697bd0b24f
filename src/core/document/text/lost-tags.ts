/**
 * Spells the elements, attributes and formats that a join drops with a replaced block of a rich text, for lost-words.ts. A tag is
 * followed by the first letters that it applies to, as far as the replica knows them.
 *
 *     a new element without children   <image src="tea.png" width=80>
 *     a changed attribute              <taskItem checked=true>Buy tea
 *     a new or resized format          <bold>tea
 *
 * A removal leaves no piece of its own, so the join cannot tell whether the block's deleter had seen it.
 */

import {
  ContentAny,
  ContentFormat,
  ContentType,
  createID,
  type Doc,
  getItem,
  type ID,
  Item,
  XmlElement,
  XmlText,
} from 'yjs';
import { isJsonObject } from '../json/json-values.ts';
import { elideText } from './concurrent-line-edits.ts';
import { type IdentifiedLetter, lettersOfYjsItem, runsOfLetters, yjsItemsOf } from './line-letters.ts';

/** An attribute may hold a whole picture. */
const attributeLengthMax = 500;
const lettersMax = 100;
/** A task has a paragraph, which has the line. */
const lineDepthMax = 2;
/** Only a schema tells an empty line from other content. An unknown name gets a clash. */
const lineNames = /^(paragraph|heading|code_?block)$/i;

/** What a replica knows of the sides of a join. */
export interface YjsJoinKnowledge {
  readonly joined: Doc;
  /** Whether the side that had the block showed this piece beside the lost ones. */
  readonly wasShown: (piece: ID, block: ID) => boolean;
  readonly hadDeleterSeen: (piece: ID, block: ID) => boolean;
}

interface Join extends YjsJoinKnowledge {
  readonly isLost: (piece: ID) => boolean;
}

/** The ends of a format are markers between the letters. */
interface Marker extends Pick<ContentFormat, 'key' | 'value'> {
  readonly id: ID;
  /** The number of letters before it. */
  readonly at: number;
}

/** @param block is lost, or has a lost piece */
export function findLostTags(block: XmlElement | XmlText, join: Join) {
  // A join also deletes the loser of two attributes, and a needless marker.
  if (!getItem(join.joined.store, block._item!.id).deleted) return [];
  return block instanceof XmlText ? formatsOf(block, join) : elementOf(block, join);
}

function elementOf(element: XmlElement, join: Join) {
  const { id } = element._item!;
  const inJoin = typeIn(getItem(join.joined.store, id));
  const attributes = [...element._map.keys()].flatMap((name) => {
    const lost = valuesOf(element, name).find((each) => join.isLost(each.id));
    const seen = inJoin && valuesOf(inJoin, name).find((each) => join.hadDeleterSeen(each.id, id));
    // An equal value of another type may have been removed meanwhile.
    const isSame = typeof lost?.value === 'boolean' && lost.value === seen?.value;
    return lost === undefined || isSame ? [] : [[name, lost.value] as const];
  });
  const isContent = element._start === null && !lineNames.test(element.nodeName);
  if (!(join.isLost(id) ? isContent : attributes.length > 0)) return [];
  const isShown = (piece: ID) => join.isLost(piece) || join.wasShown(piece, id);
  let line: XmlElement | XmlText | undefined = element;
  for (let depth = 0; depth < lineDepthMax && line instanceof XmlElement; depth++)
    line = typeIn(yjsItemsOf(line).find((child) => isShown(child.id)));
  const letters = line instanceof XmlText ? yjsItemsOf(line).flatMap(lettersOfYjsItem).filter(isShown) : [];
  return [tagOf(id, element.nodeName, attributes, letters)];
}

function typeIn(piece: unknown): XmlElement | XmlText | undefined {
  const type = piece instanceof Item && piece.content instanceof ContentType && piece.content.type;
  return type instanceof XmlElement || type instanceof XmlText ? type : undefined;
}

/** All values that an attribute has had, the latest first. A state without a history has undefined for some. */
function valuesOf(element: XmlElement | XmlText, name: string) {
  const all: { readonly id: ID; readonly value: unknown }[] = [];
  for (let item = element._map.get(name) ?? null; item !== null; item = item.left) {
    const values = item.content instanceof ContentAny ? item.content.arr : [undefined];
    for (let at = values.length - 1; at >= 0; at--)
      all.push({ id: createID(item.id.client, item.id.clock + at), value: values[at] });
  }
  return all;
}

export function spansOf(line: XmlText, isShown: (piece: ID) => boolean, lettersOf = lettersOfYjsItem) {
  const letters: IdentifiedLetter[] = [];
  const latest = new Map<string, Marker>();
  const spans: (readonly [start: Marker | undefined, end: Marker | undefined])[] = [];
  for (const item of yjsItemsOf(line)) {
    const { content, id } = item;
    for (const letter of lettersOf(item)) if (isShown(letter)) letters.push(letter);
    if (!(content instanceof ContentFormat && isShown(id))) continue;
    const marker = { id, key: content.key, value: content.value, at: letters.length };
    spans.push([latest.get(marker.key), marker]);
    latest.set(marker.key, marker);
  }
  for (const marker of latest.values()) spans.push([marker, undefined]);
  return { letters, spans };
}

export function tagOfFormat({ id, key, value }: Marker, letters: readonly IdentifiedLetter[]) {
  return tagOf(id, key, isJsonObject(value) ? Object.entries(value) : [], letters);
}

function formatsOf(line: XmlText, { isLost, wasShown }: Join) {
  const { letters, spans } = spansOf(line, (piece) => isLost(piece) || wasShown(piece, line._item!.id));
  return spans.flatMap(([start, end]) => {
    const lost = [start, end].filter((marker) => marker !== undefined && isLost(marker.id));
    const [first] = lost;
    if (first === undefined || (start === undefined ? end!.value !== null : start.value === null)) return [];
    // Plain letters that are typed beside a format give it a new end at the same place.
    const outside = letters[first === start ? first.at - 1 : first.at];
    if (lost.length === 1 && outside !== undefined && isLost(outside)) return [];
    const from = start?.at ?? first.at;
    const own = letters.slice(from, Math.min(end?.at ?? from, from + lettersMax));
    return tagOfFormat({ ...first, value: start?.value ?? {} }, own);
  });
}

/** The name of the record has the tag, because replicas may have lost different attributes. */
function tagOf(
  { client, clock }: ID,
  name: string,
  attributes: readonly (readonly [name: string, value: unknown])[],
  letters: readonly IdentifiedLetter[],
) {
  const spelled = attributes.flatMap(([key, value]) => (value == null ? [] : ` ${key}=${spell(value)}`));
  const first = letters.slice(0, lettersMax);
  // Yjs cannot store half of a surrogate pair.
  if (/[\ud800-\udbff]/.test(first.at(-1)?.text ?? '')) first.pop();
  return { line: `${client} ${clock} <${name}${spelled.sort().join('')}>`, runs: runsOfLetters(first) };
}

function spell(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(elideText(value, attributeLengthMax, 0));
  const json = JSON.stringify(value, (_, each) => (typeof each === 'bigint' ? String(each) : each));
  return elideText(json, attributeLengthMax, 0);
}
