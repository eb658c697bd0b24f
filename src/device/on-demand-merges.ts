/** The lazy chunk with the merge of fields, which `DeviceReplica` loads for a merge rule or a save. */

// biome-ignore lint/performance/noBarrelFile: this file is the root of a chunk.
export { createFieldMerger } from './core/field-merger.ts';
// See on-demand.ts.
export { openDevice } from './device.ts';
