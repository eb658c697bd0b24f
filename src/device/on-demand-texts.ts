/** The lazy chunk with Yjs and the merge of fields in one download, which `DeviceReplica` loads for the merge rule `text`. */

// biome-ignore lint/performance/noBarrelFile: this file is the root of a chunk.
export { textMergeFunctions } from '../document/text/text-merge-rule.ts';
export { createFieldMerger } from './on-demand-merges.ts';
