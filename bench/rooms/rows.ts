/** The lines of the table about people in rooms of ten. */

import type { RowDefinition } from '../rows.ts';

export const roomRows = {
  'rooms-people': { title: 'three nodes: people in rooms of ten, 99 % of edits within 250 ms', unit: 'people' },
  'rooms-wait': { title: 'their wait, 99th percentile', unit: 'milliseconds' },
  'rooms-nodes': { title: 'share of a core that the three nodes take then', unit: 'percent' },
  'rooms-generator': { title: 'the same of the load generator', unit: 'percent' },
} as const satisfies Record<string, RowDefinition>;
