/** The lazy chunk with the merge of fields, which `DeviceReplica` loads for a merge rule or a save. */

import { randomHex } from '../client/random-ids.ts';
import { createFieldMerger } from './core/field-merger.ts';

// biome-ignore lint/performance/noBarrelFile: see on-demand.ts.
export { openDevice } from './device.ts';

export const newFieldMerger = () => createFieldMerger(randomHex(16));
