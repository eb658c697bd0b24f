/** The rules by which features wait for the upgrade of other nodes. member-releases.ts knows the releases. */

import { failure } from '../../core/errors/errors.ts';
import type { MemberReleases } from './member-releases.ts';

type KnownReleases = Pick<MemberReleases, 'refresh' | 'runsAtLeast'>;

/**
 * Tells the queue of compactions whether logged databases may be swept. A leader before 0.5.0 lets a write name the content of any
 * replaced revision that it has, and a follower without that content has to fetch the whole database. That costs only time, so an
 * unknown release does not count.
 */
export async function doAllPeersLogContents(releases: KnownReleases, peers: readonly string[]): Promise<boolean> {
  await releases.refresh();
  return peers.every((peer) => releases.runsAtLeast(peer, '0.5.0') !== false);
}

/** The settings that wait for a release on all nodes. */
const gatedSettings = {
  // An older node gives two equal edits one id, so two votes would count as one.
  fields: { release: '0.5.0', subject: '`fields`' },
  // An older leader would merge nothing, and refuse to create the databases of a template.
  singleLeaderMerges: { release: '0.6.0', subject: 'This resolver of a single-leader database' },
  // An older node would show a document that the others have deleted, until their merge arrives.
  latestDeletion: { release: '0.6.0', subject: 'The rule for `_deleted`' },
  // An older node would merge the two names, and one value would hide the other.
  declaredMoves: { release: '0.6.0', subject: 'A rule for a moved field' },
  // An older node could not read the template, and would refuse all writes to its databases.
  templateFields: { release: '0.6.0', subject: 'A template with `views`, `indexes` or `app`' },
  // An older node would go on serving the retired versions.
  appVersionMin: { release: '0.6.0', subject: '`app_version_min`' },
  // An older node would take writes beyond the quota.
  databaseQuota: { release: '0.6.0', subject: '`database_bytes_max`' },
  // An older node would end the logins of users after the time of its own option.
  loginDays: { release: '0.6.0', subject: '`login_days`' },
  // An older node would serve anonymous users, send no challenge, and keep its own sizes.
  httpSettings: { release: '0.6.0', subject: 'This setting' },
} as const;
export type GatedSetting = keyof typeof gatedSettings;

/**
 * Neither error is 412, which tells the creator of a database that it exists.
 * @param hasPassedBefore whether the cluster uses the setting already. A node of an unknown release has then passed this check before.
 * @throws TercetError `not_implemented`, `service_unavailable`
 */
export async function requireNodesKnowSetting(
  setting: GatedSetting,
  releases: KnownReleases,
  nodes: readonly string[],
  hasPassedBefore: boolean,
): Promise<void> {
  const { release, subject } = gatedSettings[setting];
  await releases.refresh();
  const [older, unknown] = [false, undefined].map((outcome) =>
    nodes.filter((node) => releases.runsAtLeast(node, release) === outcome).join(', '),
  );
  const need = `${subject} needs ${release} on all nodes`;
  if (older) throw failure('not_implemented', `${need}: upgrade ${older}.`);
  if (unknown && !hasPassedBefore)
    throw failure('service_unavailable', `${need}, and there is no answer from ${unknown}.`, { retryAfterSeconds: 1 });
}
