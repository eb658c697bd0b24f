/** The English texts of the cluster health summary in the console and `tercet status`: each problem and its remedy. */

import type { HealthProblemCause } from './health-findings.ts';

interface MessageValues {
  readonly nodes: string;
  readonly isOne: boolean;
  readonly other: string;
  readonly since: string;
  readonly databases: string;
  /** The name for a command, where there is one database. */
  readonly only: string | undefined;
}

export type ClusterHealthTexts = typeof englishClusterHealthTexts;

const has = ({ isOne, nodes }: MessageValues) => `${nodes} ${isOne ? 'has' : 'have'}`;
const is = ({ isOne, nodes }: MessageValues) => `${nodes} ${isOne ? 'is' : 'are'}`;
const force = (node: string) =>
  `\`tercet promote ${node} --force --dry-run\` says what the cluster may lose without them.`;
const replacing = (only: string | undefined) =>
  `\`tercet restore FILE --database ${only ?? 'NAME'} --replace\`${only === undefined ? ' for each database' : ''}`;
const election = 'An election takes seconds. If it lasts, check the load and the network.';

const causes: Readonly<Record<HealthProblemCause, (values: MessageValues) => readonly [what: string, action: string]>> =
  {
    removed: ({ nodes }) => [`${nodes} was removed from the cluster.`, 'Stop the node, or add it again at a member.'],
    split: (values) => [
      `${is(values)} in another cluster than ${values.other}.`,
      'Keep the data of one side: copy the rest to it, and start the other side with empty directories.',
    ],
    notAdded: ({ nodes, other }) => [
      `${nodes} is no member yet.`,
      `Unless the members have it in \`--peers\`, run \`tercet node add ${nodes}=${other}\` at one of them.`,
    ],
    refused: ({ nodes, other }) => [`The link to ${nodes} is refused.`, other],
    refusedElsewhere: ({ nodes, other }) => [`The link between two nodes (${nodes}) is refused.`, other],
    diskFull: ({ nodes }) => [`The disk is full on ${nodes}.`, 'Make room: writing resumes without a restart.'],
    diskSilent: ({ nodes }) => [
      `The disk does not answer on ${nodes}.`,
      'Reconnect the disk: writing resumes without a restart.',
    ],
    diskFailed: ({ nodes }) => [
      `The disk fails on ${nodes}.`,
      "The node's log has the system's reason. Repair or replace the disk.",
    ],
    openFiles: (values) => [`${has(values)} too many open files.`, 'Raise `ulimit -n`, or `LimitNOFILE`.'],
    late: (values) => [`${has(values)} not answered in time.`, 'If that lasts, check the load and the network.'],
    founding: (values) => [
      `${values.other} has no data yet, and waits for ${values.nodes}.`,
      `Start ${values.nodes}: a cluster is founded once all nodes of \`--peers\` answer.`,
    ],
    onlyWitnesses: ({ nodes }) => [
      'Only witnesses answer, and they keep no documents.',
      `Bring back ${nodes}. If all disks are lost, found a new cluster and restore a backup.`,
    ],
    minority: (values) => [
      `No majority in reach: ${has(values)} not answered since ${values.since}.`,
      `Start ${values.nodes}, or check the network and \`--peers\`: the other side of a broken link may have a leader. If they are gone for good, ${force(values.other)}`,
    ],
    lostVotes: (values) => [
      `No majority: ${is(values)} running without the cluster's log.`,
      `Check the data directories. If the disks are lost, ${force(values.other)}`,
    ],
    cut: ({ nodes, other }) => [
      `${other} does not reach ${nodes}, though others do.`,
      'Check the network between them, and the addresses in `--peers`.',
    ],
    notAppointed: ({ other }) => [
      'No leader answers, and leaders are appointed here.',
      `Appoint one: \`tercet promote ${other}\`.`,
    ],
    leaderSilent: ({ nodes }) => [`${nodes}, the last leader, does not answer.`, election],
    electing: () => ['No leader answers.', election],
    regionMinority: (values) => [
      `No majority in reach in region ${values.other}: ${is(values)} missing.`,
      `Bring ${values.nodes} back, or remove nodes that are gone for good.`,
    ],
    regionSilent: ({ nodes, other, since }) => [
      `Region ${other} (${nodes}) has not answered since ${since}.`,
      `Start ${nodes}, or check the network. The region's latest writes arrive when it is back.`,
    ],
    silent: (values) => [
      `${has(values)} not answered since ${values.since}.`,
      `Start ${values.nodes}, or check the network. After a lost disk, start with an empty directory.`,
    ],
    regionElecting: ({ other }) => [`Region ${other} has no leader.`, 'An election takes seconds.'],
    diskForgot: ({ nodes }) => [
      `The disk lost confirmed writes on ${nodes}.`,
      'The node bootstraps from the others again. Check that its disk honours fsync.',
    ],
    damaged: ({ nodes }) => [
      `The disk damaged data on ${nodes}.`,
      'Other replicas, if there are any, repair it within seconds. If it lasts, restore the documents that the log names from a backup.',
    ],
    replicasDiffer: ({ databases, nodes }) => [
      `The replicas of ${databases} differ, with odd copies on ${nodes}.`,
      '`tercet check` names the documents, and `tercet check --repair` replaces the odd copies. Repair before you empty or replace a node, or give it a region, because these steps can spread an odd copy.',
    ],
    bucketDamaged: ({ nodes }) => [
      `Reads on ${nodes} have met missing or changed objects in the bucket.`,
      '`tercet attachments check` names the documents. Upload their files again, or put the objects back.',
    ],
    bucketFailing: ({ nodes, other }) => [
      `The bucket cannot be used on ${nodes}, so reads of large attachments may fail.`,
      other,
    ],
    bucketUnused: ({ nodes, other }) => [`New large attachments stay on the disks of ${nodes}.`, other],
    certificateExpired: ({ nodes }) => [
      `The certificate has expired on ${nodes}, so new connections fail.`,
      'Put a new one in its place. No restart is needed.',
    ],
    ownerRemoved: ({ nodes }) => [
      `A leaderless replica on ${nodes} waits for an owner that was removed.`,
      'Add a node that takes its place.',
    ],
    filling: (values) => [`${is(values)} catching up.`, 'Stop no other node until that is done.'],
    idle: (values) => [`${is(values)} not taking part in the cluster.`, "If that lasts, the node's log says why."],
    unreachable: ({ databases, nodes, only }) => [
      `No copy of ${databases} is in reach.`,
      `Bring back ${nodes}, with \`tercet node add\` after a removal. If the disks are lost, run ${replacing(only)}.`,
    ],
    unreadable: ({ databases, nodes }) => [
      `Too few copies of ${databases} answer.`,
      `${nodes ? `Bring back ${nodes}, or use \`tercet node remove\` for nodes that are gone for good.` : 'Wait until the new owners have caught up.'} Until then, a read with \`?r=1\` shows one copy, which may be stale.`,
    ],
    lost: ({ databases, only }) => [
      `All copies of ${databases} were lost.`,
      `Run ${replacing(only)}. Without a backup, delete it and create it again. Both drop the writes since the loss.`,
    ],
    restoring: ({ databases }) => [
      `The restore of ${databases} is not complete.`,
      'Wait if the command is still running. If `tercet rebuild` was interrupted, run it again. If `tercet restore` was interrupted, run the same restore again, or give it up with `tercet restore --abandon`.',
    ],
    fewCopies: ({ databases, nodes }) => [
      `There are too few copies of ${databases}.`,
      nodes
        ? `The cluster adds them when all its nodes answer. Start ${nodes}, or use \`tercet node remove\` for nodes that are gone for good.`
        : 'The cluster is adding them.',
    ],
    diskLow: ({ nodes }) => [`The disk is almost full on ${nodes}.`, 'Make room, or compact databases.'],
    lagging: (values) => [`${is(values)} behind the leader.`, 'If the lag grows, check disk, load and network.'],
    notReady: (values) => [
      `${is(values)} not ready for a load balancer: ${values.other}.`,
      'If that lasts, check the network between the nodes. `/readyz?verbose` lists all checks.',
    ],
    copying: ({ nodes, other }) => [
      `${nodes} is behind in copying from ${other}.`,
      'If the lag grows, check the network between them.',
    ],
    tooFewNodes: () => [
      'A database needs more nodes than it has.',
      'Add a node, or lower the numbers in `_replication` of that database.',
    ],
    replications: ({ nodes, other }) => [
      `${other === '1' ? 'A replication fails' : `${other} replications fail`} on ${nodes}.`,
      'The console shows names and errors, and so does `/_scheduler/docs?states=crashing,failed`, or `/_scheduler/jobs` of that node. Correct or delete a `failed` one.',
    ],
    missingDocuments: ({ nodes }) => [
      `A replication on ${nodes} could not copy some documents.`,
      'The console names them, and so does `/_scheduler/docs`, or `/_scheduler/jobs` of that node. Remove the cause: the node tries them again by itself. A replication that you started can leave them out with a `selector`.',
    ],
    backupDamaged: ({ other, since }) => [
      `The backup in ${other} was found damaged at ${since}.`,
      '`tercet backup TARGET --verify --url URL` names the damage, and ends this warning when it finds none. Damage in an old chain stays until `--keep` deletes that chain. If you need no earlier point, `tercet backup TARGET --full --keep 0s` stores a new one and deletes all others. Then verify again.',
    ],
    backupOverdue: ({ other, since }) => [
      `The backup in ${other} has had no point since ${since}.`,
      'Check `tercet backup --every`. If it has ended for good, run `tercet backup TARGET --forget`.',
    ],
    certificateEnding: ({ nodes }) => [
      `The certificate ends soon on ${nodes}.`,
      'Put a new one in its place. No restart is needed.',
    ],
    choicesDiffer: ({ other }) => [
      `The nodes choose leaders in different ways (${other}).`,
      'Start all with the same `--leader-choice`.',
    ],
    detour: ({ other }) => [`Regions do not copy along their topology: ${other}.`, 'Check `--topology`.'],
    leftBehind: (values) => [
      `The cluster went on without ${values.nodes}.`,
      `Start ${values.nodes} again, or remove nodes that never return.`,
    ],
    fewVoters: (values) => [
      `The cluster needs each of its voters, and ${has(values)} no vote.`,
      'Three voters survive a failure: see `tercet node promote`.',
    ],
    versionsDiffer: ({ other }) => [
      `The nodes run different releases (${other}).`,
      'Finish the upgrade, one node after the other.',
    ],
    newSecretsDiffer: ({ other }) => [
      `The nodes have different new secrets (fingerprints: ${other}).`,
      'Restart them with the same `--secret-file`, and keep `--old-secret-file` until then.',
    ],
    newSecretMissing: (values) => [
      `${has(values)} not got the new secret yet.`,
      `Restart ${values.nodes} with both secrets, one node after the other.`,
    ],
    oldSecretAccepted: ({ nodes }) => [
      `All nodes have the new secret, and the old one still counts on ${nodes}.`,
      `Restart ${nodes} without \`--old-secret-file\`, one node after the other: at once with \`--end-logins on\`, otherwise when logins have been renewed.`,
    ],
    quarantine: ({ databases, nodes, only = 'DATABASE' }) => [
      `Edits wait in the quarantine of ${databases}.`,
      `Nobody sees them until you accept or discard them: \`GET /${only}/_quarantine\` on ${nodes}.`,
    ],
    quotaReached: ({ databases }) => [
      `The quota of ${databases} is used up, and refuses writes.`,
      'Its users can delete documents or attachments, or you can raise `bytes_max`.',
    ],
    twoVoters: () => ['The cluster needs both of its voters.', 'Add a third one, or a witness.'],
    oneCopy: ({ databases, only = 'DATABASE' }) => [
      `One lost disk would destroy ${databases} (n=1).`,
      `\`tercet switch ${only} leaderless --set n=2\` adds a copy.`,
    ],
    localOnly: ({ databases, only = 'DATABASE' }) => [
      `One lost disk would destroy ${databases} (on one node only).`,
      `\`PUT /${only}?strategy=multi-leader\` at the leader adds copies.`,
    ],
    oneDisk: ({ databases }) => [
      `One lost disk can take acknowledged writes of ${databases} with it.`,
      'For a second disk, multi-leader needs the same `--region` on three nodes, leaderless `w=2`, and single-leader `ack=semi-sync&followers=1`.',
    ],
    notFoundEqual: () => [
      'No check of the last three days has compared all replicas.',
      '`tercet check` says what it has to leave out.',
    ],
    writesRefused: ({ databases }) => [
      `Writes to ${databases} were refused in the last 15 minutes, by a validation function or the quota.`,
      "The database's page in the console lists them.",
    ],
  };

export const englishClusterHealthTexts = {
  causes,
  unreached: {
    what: 'This page reaches no node.',
    effect: 'The state of the cluster is unknown.',
    action: 'Check the node and your network. The page keeps trying.',
  },
  well: (count: number, leader: string): string =>
    count === 1 ? `All is well: ${leader} runs alone.` : `All is well: ${count} nodes answer, and ${leader} leads.`,
  allDatabases: 'All databases',
  withRoom: 'Databases with room',
  writes: (which: string) => `${which} take writes.`,
  writesAt: (which: string, nodes: string) => `${which} take writes through ${nodes}.`,
  hasLeader: 'The cluster has a leader.',
  noSpare: 'No further voter may fail.',
  unknown: 'The next answer will show whether writes are affected.',
  outside: (node: string) => `${node} takes no writes for the cluster.`,
  apart: 'The two sides do not replicate.',
  noWrites: (nodes: string) => `No write can be stored on ${nodes}.`,
  noLeader: 'Single-leader databases take no writes or linearizable reads.',
  noLeaderAt: (node: string) => `Single-leader databases take no writes or linearizable reads through ${node}.`,
  multiLeaderWrites: (node: string) => `Multi-leader databases still take writes through ${node}.`,
  noRegionLeader: (regions: string) => `Multi-leader databases have no leader in reach in ${regions}.`,
  more: (count: number) => ` and ${count} more`,
  noReads: (databases: string) => `Reads of ${databases} fail.`,
  incomplete: {
    lost: (databases: string) => `Earlier documents are missing from ${databases}.`,
    restoring: (databases: string) =>
      `Documents may be missing from ${databases}, and a database that the restore has created refuses its users.`,
  },
  unconfirmed: (database: string, more: number) =>
    `Too few nodes are in reach to confirm writes to ${database}${more > 0 ? ` and ${more} more` : ''}.`,
};
