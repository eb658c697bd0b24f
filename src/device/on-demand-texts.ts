/** The lazy chunk with Yjs, which `DeviceReplica` loads for the merge rule `text`. */

// biome-ignore lint/performance/noBarrelFile: see on-demand.ts.
export { textMergeFunctions } from '../document/text/text-merge-rule.ts';
export { openDevice } from './device.ts';
