/** The lines of the table about a replica in Chromium. */

import type { RowDefinition } from './rows.ts';

const beside = 'pouchdb';
const unit = 'milliseconds';

export const deviceRows = {
  'device-first': {
    title: 'Chromium: first sync of 10,000 documents',
    unit,
    beside,
    target: { kind: 'times_peer', atLeast: 10 },
  },
  'device-block': {
    title: 'longest block of the page meanwhile',
    unit,
    beside,
    target: { kind: 'at_most', value: 50 },
  },
  'device-read': { title: 'reading them all after a reload', unit, beside },
  'device-idle': { title: 'share of the time that an idle page works', unit: 'percent', beside },
  'device-idle-requests': {
    title: 'requests of that page',
    unit: 'times',
    beside,
    target: { kind: 'at_most', value: 0 },
  },
} as const satisfies Record<string, RowDefinition>;
