/** The groups of a node. Each number names a part of the store, and is the same on all members. */

/** The group that every node of a cluster belongs to. */
export const clusterRaftGroupNumber = 1;
/** The group of a region. A node belongs to one region at most. */
export const regionRaftGroupNumber = 2;
