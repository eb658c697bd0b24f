/** Formats the progress and the dry run of the CLI command `tercet switch`, which changes a replication strategy. */

import { formatDiskSize } from '../../../core/errors/format-size.ts';
import type { SwitchPlan, SwitchProgress } from '../../../sdk/client/types/switch-types.ts';
import { formatCount } from '../../reporting/counts.ts';
import { formatTextTable } from '../../reporting/text-table.ts';

export function formatStrategySwitchProgress(present: SwitchProgress): string {
  const { changes_to_go: toGo, hindrances: blockers, progress, setback, state, tries } = present;
  if (state === 'closed') return 'Writes wait for the last changes.';
  const copied = `${progress}% copied${toGo === null ? '' : `, ${formatCount(toGo)} changes to go`}.`;
  const failure = setback === null ? [] : [`Try ${tries} was given up: ${setback}`];
  return [copied, ...failure, ...blockers.map(({ text }) => text)].join(' ');
}

export function formatStrategySwitchPlan(database: string, plan: SwitchPlan): string {
  const { copies, documents, drops, from, hindrances: blockers, open_conflicts: conflicts, promises, to } = plan;
  const copied = copies.map(({ bytes, free_bytes: free, node }) =>
    [`${node} copies ${formatDiskSize(bytes)}`, ...(free === null ? [] : [`has ${formatDiskSize(free)} free`])].join(
      ' and ',
    ),
  );
  const dropped = drops.map((node) => `${node} gives its replica up`);
  const sections: readonly (readonly [string, readonly string[]])[] = [
    ['database', [`${database}: ${formatCount(documents)} documents, ${conflicts} open conflicts`]],
    ['from', [settingsText(from)]],
    ['to', [settingsText(to)]],
    ['data', [...(copied.length === 0 ? ['nothing is copied'] : copied), ...dropped]],
    ['pause', [`writes wait for up to ${formatCount(plan.pause_ms_max)} ms`]],
    ['afterwards', promises.map(({ text }) => text)],
    ['in the way', blockers.length === 0 ? ['nothing'] : blockers.map(({ text }) => text)],
  ];
  const rows = sections.flatMap(([title, lines]) => lines.map((line, at) => [at === 0 ? title : '', line]));
  return formatTextTable(rows);
}

function settingsText(settings: SwitchPlan['from']): string {
  const named = ['ack', 'n', 'r', 'w', 'owners', 'resolver'].filter((name) => name in settings);
  const fields = 'fields' in settings ? [`fields=${JSON.stringify(settings.fields)}`] : [];
  return [settings.strategy, ...named.map((name) => `${name}=${settings[name]}`), ...fields].join(' ');
}
