/** The data of board.tsx, and its rules. */

import { define, defineApp } from 'tercet/config';

export type Card = { title: string; votes: number; labels: string[]; place: Place };
export type Place = [column: string, order: string];

export default defineApp({
  name: 'board',
  signUp: true,
  templates: {
    // Of two moves, the later `place` stays whole.
    board: define<Card>({ strategy: 'multi-leader', fields: { votes: 'counter', labels: 'set', place: 'latest' } }),
  },
});
