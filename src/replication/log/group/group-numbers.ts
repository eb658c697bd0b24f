/** The numbers of a node's Raft groups. They prefix a group's keys in the store, and RaftGroupRouter routes messages by them. */

export const clusterRaftGroupNumber = 1;
/** The group of a region. A node belongs to one region at most. */
export const regionRaftGroupNumber = 2;
