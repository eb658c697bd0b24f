/** The output of `tercet backup --list` and `--verify`. */

import type { BackupFileVerification } from '../../backup/format/verify-file.ts';
import type { ListedChain } from '../../backup/points/list-points.ts';
import { formatPointTime, isCompletePoint, type PointManifest } from '../../backup/points/manifest.ts';
import type { PointsVerification } from '../../backup/points/verify-points.ts';
import { formatByteSize, formatCount, formatCountWithNoun, formatTimeSpan } from '../../reporting/counts.ts';
import { formatTextTable } from '../../reporting/text-table.ts';

/** Up to this many points get a row each. */
const singlePointsMax = 40;
const rowsMax = 200;
const listedDamageMax = 50;
const gapIntervals = 3;

type ListRow = readonly [from: string, to: string, points: string, size: string, remark: string];

export function formatPointList(chains: readonly ListedChain[], nowMs: number): string {
  const all = chains.flatMap(({ points }) => points.map(({ manifest }) => manifest));
  const usualMs = medianInterval(all);
  const rows: ListRow[] = [];
  let previous: PointManifest | undefined;
  let [archived, lost] = [0, 0];
  const gapBefore = (atMs: number): ListRow | undefined => {
    if (previous === undefined || atMs - previous.at <= gapIntervals * (previous.every_ms ?? usualMs)) return undefined;
    return ['', '', '', '', `gap of ${formatTimeSpan(atMs - previous.at)}`];
  };
  for (const { chain, damage, points } of chains) {
    let run: { first: PointManifest; count: number; bytes: number } | undefined;
    for (const { bytes, manifest } of points) {
      const gap = gapBefore(manifest.at);
      if (gap !== undefined) rows.push(gap);
      const continues = all.length > singlePointsMax && gap === undefined;
      if (continues && run !== undefined && remarkOf(run.first) === remarkOf(manifest)) rows.pop();
      else run = { first: manifest, count: 0, bytes: 0 };
      run.count += 1;
      run.bytes += bytes;
      const [from, to] = [formatPointTime(run.first.at), run.count > 1 ? formatPointTime(manifest.at) : ''];
      rows.push([from, to, formatCount(run.count), formatByteSize(run.bytes), remarkOf(manifest)]);
      previous = manifest;
    }
    const rest = chain.last - chain.first + 1 - points.length;
    if (rest === 0) continue;
    const from = damage === undefined && points.length === 0 && chain.isDated ? formatPointTime(chain.firstAtMs) : '';
    rows.push([from, '', formatCount(rest), '', damage === undefined ? 'archived' : `damaged. ${damage}`]);
    if (damage === undefined) archived += rest;
    else lost += rest;
    previous = undefined;
  }
  const lastGap = gapBefore(nowMs);
  if (lastGap !== undefined) rows.push(['', '', '', '', `${lastGap[4]} until now`]);
  const bytes = chains.flatMap(({ points }) => points).reduce((sum, point) => sum + point.bytes, 0);
  const incomplete = all.filter((manifest) => !isCompletePoint(manifest)).length;
  const sentences = [
    `${formatCountWithNoun(all.length, 'point')} in ${formatCountWithNoun(chains.length, 'chain')}, ${formatByteSize(bytes)}.`,
    rows.length > rowsMax && `${formatCount(rows.length - rowsMax)} earlier rows are left out.`,
    archived > 0 &&
      `Archived: ${formatCountWithNoun(archived, 'more point')}. The store has to restore their objects before Tercet can.`,
    lost > 0 && `The backup is damaged, and has lost ${formatCountWithNoun(lost, 'more point')}. Run --verify.`,
    incomplete > 0 && `Incomplete: ${formatCount(incomplete)}. A restore of such a point names the data that it lacks.`,
    `A gap is more than ${gapIntervals} times the interval between points. Only --verify reads the data.`,
  ];
  const table = formatTextTable([['From', 'To', 'Points', 'Size', ''], ...rows.slice(-rowsMax)]);
  return `${table}\n${sentences.filter((sentence) => sentence !== false).join('\n')}\n`;
}

function remarkOf(manifest: PointManifest): string {
  const { behind, chain, lacks, number } = manifest;
  const gaps = lacks !== undefined ? 'incomplete: lacks data' : behind && 'incomplete: may lack recent writes';
  return [chain === number && 'full', gaps].filter(Boolean).join(', ');
}

/**
 * The interval after points that record none. Those of cron show it by their times. The last recorded interval counts as one of them,
 * so that it holds after a single point, as a rebuild makes it.
 */
function medianInterval(points: readonly PointManifest[]): number {
  const seen = points
    .slice(1)
    .flatMap(({ at, every_ms }, index) => (every_ms || points[index]!.every_ms ? [] : [at - points[index]!.at]));
  const recorded = points.findLast(({ every_ms }) => every_ms)?.every_ms ?? [];
  const intervals = seen.concat(recorded).sort((one, other) => one - other);
  return Math.max(intervals[(intervals.length - 1) >> 1] ?? Number.POSITIVE_INFINITY, 60_000);
}

export function formatPointsVerification({ chains, lostAttachments, noteFailure }: PointsVerification): string {
  const unreadable = chains.flatMap((chain) => chain.unreadable);
  const problems = [
    ...chains.flatMap(({ damage }) => damage.map(({ message }) => message)),
    ...lostAttachments,
    ...unreadable,
  ];
  const lines = listProblems(problems);
  const whole = chains.flatMap((chain) => chain.whole);
  let points = 0;
  for (const { chain, isArchived, whole: before } of chains) {
    const count = chain.last - chain.first + 1;
    points += count;
    if (isArchived)
      lines.push(`The chain that begins with point ${chain.first} has archived objects, which were not checked.`);
    if (isArchived || before.length === count) continue;
    const where = before.length === 0 ? 'Its full point is damaged' : `It is whole up to ${timeOf(before.at(-1)!)}`;
    const lost = formatCountWithNoun(count - before.length, 'point');
    lines.push(`The chain that begins with point ${chain.first} has lost ${lost}. ${where}.`);
  }
  const last = whole.at(-1);
  const share = `${formatCount(whole.length)} of ${formatCountWithNoun(points, 'point')}`;
  if (lostAttachments.length > 0) {
    const lost = formatCountWithNoun(lostAttachments.length, 'attachment');
    lines.push(
      `The backup is damaged: it has lost ${lost}. ${share} can be restored, but for the documents with those.`,
    );
  }
  if (unreadable.length > 0)
    lines.push(`${describeUnreadable(unreadable)} A point after the repair of such a document has it again.`);
  else if (lostAttachments.length === 0) {
    lines.push(`${share} ${whole.length === 1 ? 'is' : 'are'} whole.`);
    if (problems.length > 0 && whole.length === points)
      lines.push('All restores still work, because each damaged object has a copy.');
    if (last !== undefined) lines.push(`The last whole point is ${timeOf(last)}.`);
    if (last !== undefined && !isCompletePoint(last)) lines.push('It was incomplete when it was made; see --list.');
  }
  if (chains.at(-1)?.damage.length)
    lines.push(
      noteFailure === undefined
        ? 'The next point begins a new chain.'
        : `Run the backup with --full now, because this command cannot tell it of the damage. ${noteFailure}`,
    );
  else if (chains.at(-1)?.isArchived) lines.push('That is the newest chain, so run the backup with --full now.');
  return `${lines.join('\n')}\n`;
}

export function formatFileVerification({ gaps, unreadable }: BackupFileVerification): string {
  const lines = [...listProblems(unreadable), ...gaps.formatWarnings()];
  if (unreadable.length > 0) lines.push(describeUnreadable(unreadable));
  else
    lines.push(
      lines.length === 0 ? 'The backup is whole.' : 'The backup is not damaged, but was incomplete when it was made.',
    );
  return `${lines.join('\n')}\n`;
}

function listProblems(problems: readonly string[]): string[] {
  const more = problems.length - listedDamageMax;
  return [...problems.slice(0, listedDamageMax), ...(more > 0 ? [`and ${formatCount(more)} more`] : [])];
}

function describeUnreadable(places: readonly string[]): string {
  return `The backup is damaged in ${formatCountWithNoun(places.length, 'place')}. "tercet restore --skip-damaged" restores the other documents.`;
}

function timeOf({ at }: PointManifest): string {
  return formatPointTime(at);
}
