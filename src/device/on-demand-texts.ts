/** The lazy chunk with Yjs and the merge of fields, which `DeviceReplica` loads for the merge rule `text`. */

import { randomHex } from '../client/random-ids.ts';
import { createTextMerger } from './core/text-merger.ts';

// biome-ignore lint/performance/noBarrelFile: see on-demand.ts.
export { openDevice } from './device.ts';

export const newTextMerger = () => createTextMerger(randomHex(16));
