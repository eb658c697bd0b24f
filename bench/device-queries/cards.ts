/** The cards of a board, of about 330 bytes each. The benchmark and its page make the same ones. */

export interface Card {
  readonly _id: string;
  readonly type: 'card';
  readonly col: string;
  /** Digits and small letters, which sort alike in all systems. */
  readonly order: string;
  readonly due: number;
  readonly title: string;
  readonly votes: number;
  readonly text: string;
}

export const boardColumns = Array.from({ length: 10 }, (_, at) => `column-${at}`);
/** So many cards have the same word in their title. They are fewer than a page, so a search has to read all cards. */
const cardsOfWord = 25;

/** No two cards have the same `order` or `due`, and neither follows the ids. */
export function cardsOf(count: number): Card[] {
  return Array.from({ length: count }, (_, at) => ({
    _id: `card-${String(at).padStart(6, '0')}`,
    type: 'card',
    col: boardColumns[at % boardColumns.length]!,
    order: ((at * 7_919) % count).toString(36).padStart(4, '0'),
    due: (at * 104_729) % count,
    title: `Ask about topic${at % (count / cardsOfWord)} before the meeting`,
    votes: 0,
    text: `Note ${at}: `.padEnd(180, 'the quick brown fox jumps over a lazy dog '),
  }));
}
