/** The templates of the apps' places, which `npm start` and `tercet push` give to a cluster. */

import { define, defineApp } from 'tercet/config';
import type { Entry } from './calendar/events/event.ts';
import type { Memo } from './memo/memos.ts';
import type { Page } from './wiki/pages.ts';

export default defineApp({
  name: 'examples',
  templates: {
    calendar: define<Entry>(),
    memo: define<Memo>({ resolver: 'text' }),
    wiki: define<Page>({ resolver: 'text' }),
  },
});
