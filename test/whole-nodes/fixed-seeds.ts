/** Together these seeds have every kind of step. A new kind changes their plans, and whole-nodes.test.ts then asks for other seeds. */

/** `npm test` runs these. */
export const quickSeeds = [56, 1262];
export const otherSeeds = [12, 42, 51, 61, 74, 136, 536, 736, 1843];
