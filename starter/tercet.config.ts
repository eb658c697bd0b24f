/** The app's data and its rules. `npm run dev` applies this file at each save, and `tercet push` applies it to a real cluster. */

import { define, defineApp } from 'tercet/config';

export type Item = { name: string; done: boolean; count: number };

export default defineApp({
  name: 'shopping',
  version: 1,
  signUp: true,
  loginDays: 30,
  templates: {
    // People share whole databases, so each list is a database that is made from this template.
    list: define<Item>({
      // Concurrent changes of `count` add up. In each other field, the later edit stays.
      fields: { count: 'counter', '*': 'latest' },
      // The nodes run this function for each edit, without `item` for a deletion. A returned text refuses the edit.
      validate(item) {
        if (item && item.name.length > 80) return 'A name has at most 80 characters.';
        return undefined;
      },
    }),
  },
});
