/** The kinds of frames between nodes that belong to groups; peer-frames.ts describes frames. */

/** The number of the group that every node of a cluster belongs to. */
export const clusterGroup = 1;

/** Messages between the cores of members: codec.ts. */
export const letterKind = 16;
/** A question with an answer: calls.ts. */
export const callKind = 17;
/** The leader tells through which index all members have the log: truncation.ts. */
export const truncateKind = 18;
/** A frame of one of these kinds for another group than the cluster's: node-groups.ts. */
export const numberedKind = 19;
