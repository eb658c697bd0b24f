/**
 * Formats and parses the sequence tokens (`seq`, `since`) with which clients and replications resume a changes feed.
 *
 * A token is `sequence-incarnation`, for example `42-5f1c…`. The incarnation is drawn at random when a database is
 * created, so a token of another replica, or of a database deleted since, cannot be taken for one of ours. Such a
 * token rewinds to the beginning: a client then sees changes again, but can never skip one. Only URL-safe characters
 * occur, because some clients put tokens into URLs unencoded.
 *
 * If replicas count their changes each on its own, a token also has the reader's positions in the feeds of the others:
 *
 *     42-5f1c…~40-88aa…~17-c3d0…
 *
 * This says: "42 here, and a reader that has come this far has also seen the first 40 changes of one replica and 17 of another".
 * A client that changes to another node goes on from that node's own sequence. These tokens also name the chapter of the feed in
 * which a sequence was given, as `42-5f1c…_a1b2c3d4`: see feed-chapters.ts.
 *
 * The chapter of a feed that a log writes is a part of its own, as in `42-5f1c…~ca1b2c3d4`. Releases before 0.5.0 pass over that part,
 * and go on at the sequence. They would take a chapter behind `_` for a foreign one.
 */

import { type FeedChapter, isPositionInFeedChapters } from './feed-chapters.ts';

export interface FeedPosition {
  readonly incarnation: string;
  /** The sequence: the number of changes of that incarnation so far. The key is stored and sent. */
  readonly place: number;
  /** Undefined in feeds without chapters. */
  readonly chapter?: string | undefined;
  /** Instead of `chapter`, in a feed that a log writes: see database/feed/log-chapters.ts. */
  readonly logChapter?: string | undefined;
}

export type ParsedSinceToken =
  | {
      readonly kind: 'position';
      readonly position: FeedPosition;
      /** The reader's positions in the feeds of other replicas. */
      readonly others: readonly FeedPosition[];
    }
  | { readonly kind: 'beginning' }
  | { readonly kind: 'now' }
  | { readonly kind: 'malformed' };

const TOKEN = /^"?(\d{1,15})(?:-([0-9a-zA-Z_.=~-]{1,1024}))?"?$/;
/** Incarnation, chapter, and the chapter of a log. */
const FEED = /^([0-9a-f]{16}(?:\.[0-9a-f]{1,13})?)(?:_([0-9a-f]{1,16}))?(?:~c([0-9a-f]{1,16}))?$/;
const BETWEEN_FEEDS = /~(?!c[0-9a-f])/;
const OTHER = /^(\d{1,15})-(.+)$/;

/** More than the nodes of a cluster, and few enough that a token stays a short text. */
const feedPositionsPerTokenMax = 8;

export function formatFeedPosition(position: FeedPosition, others: readonly FeedPosition[] = []): string {
  return [position, ...others].map(formatOnePosition).join('~');
}

function formatOnePosition({ chapter, incarnation, logChapter, place }: FeedPosition): string {
  return `${place}-${incarnation}${chapter ? `_${chapter}` : ''}${logChapter ? `~c${logChapter}` : ''}`;
}

/** Reads `since`: a token of any origin, `0`, `now`, or nothing. */
export function parseSinceToken(text: string): ParsedSinceToken {
  if (text === 'now') return { kind: 'now' };
  if (text === '' || text === '0') return { kind: 'beginning' };
  const match = TOKEN.exec(text);
  if (match === null) return { kind: 'malformed' };
  const [feed = '', ...rest] = (match[2] ?? '').split(BETWEEN_FEEDS);
  const others = rest.slice(0, feedPositionsPerTokenMax).flatMap((part): FeedPosition[] => {
    const [, place, named = ''] = OTHER.exec(part) ?? [];
    const position = parseFeedPart(named, Number(place));
    return position === undefined ? [] : [position];
  });
  const place = Number(match[1]);
  return { kind: 'position', position: parseFeedPart(feed, place) ?? { place, incarnation: feed }, others };
}

/** Undefined for a feed of another product. */
function parseFeedPart(feed: string, place: number): FeedPosition | undefined {
  const [, incarnation, chapter, logChapter] = FEED.exec(feed) ?? [];
  if (incarnation === undefined) return undefined;
  return { place, incarnation, ...(chapter && { chapter }), ...(logChapter && { logChapter }) };
}

/** All positions that a token names in feeds of this kind. A token from another product names none. */
export function feedPositionsInToken(token: ParsedSinceToken): readonly FeedPosition[] {
  if (token.kind !== 'position') return [];
  const { others, position } = token;
  return FEED.test(position.incarnation) ? [position, ...others] : others;
}

/** Joins two lists of a reader's places. For each feed the further place counts. The feeds of `known` come first. */
export function mergeFeedPositions(
  known: readonly FeedPosition[],
  named: readonly FeedPosition[],
): readonly FeedPosition[] {
  const furthest = new Map<string, FeedPosition>();
  for (const position of [...known, ...named]) {
    const other = furthest.get(position.incarnation);
    if (other === undefined || other.place < position.place) furthest.set(position.incarnation, position);
  }
  return [...furthest.values()].slice(0, feedPositionsPerTokenMax);
}

/**
 * The sequence to read on from. A token that names no sequence of this incarnation, or one that this feed does not have (the disk
 * forgot it), rewinds to 0.
 * @param here the end of the feed
 */
export function feedResumeSequenceOf(
  named: readonly FeedPosition[],
  here: FeedPosition,
  chapters: readonly FeedChapter[] = [],
): number {
  const ours = named.filter(({ incarnation }) => incarnation === here.incarnation);
  const counting = ours.filter((position) => isPositionInFeedChapters(chapters, position, here.place));
  return Math.max(0, ...counting.map(({ place }) => place));
}

/** The term counts first: after a forced membership a log may go on from an earlier index, in a later term. */
export function laterLogPosition<LogPosition extends { readonly index: number; readonly term: number }>(
  left: LogPosition,
  right: LogPosition,
): LogPosition {
  const isRight = left.term === right.term ? right.index > left.index : right.term > left.term;
  return isRight ? right : left;
}
