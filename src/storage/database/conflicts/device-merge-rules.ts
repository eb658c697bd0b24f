/**
 * Tells devices how a database merges. The handler of `_sync` puts this into its first line, and `_news` names a database
 * whose rules have changed, so that an idle device asks again.
 */

import type { SyncResponseFirstLine } from '../../../core/sync/synced-document.ts';
import type { Database } from '../database.ts';
import type { Databases } from '../databases.ts';

export type DeviceMergeRules = Pick<SyncResponseFirstLine, 'fields' | 'isTimed' | 'rule'>;

export function deviceMergeRulesOf(database: Database): DeviceMergeRules | undefined {
  const rule = database.resolver();
  if (rule === 'last-write-wins') return { isTimed: true };
  return rule === 'merge' || rule === 'text' ? { rule, fields: database.fieldRules() } : undefined;
}

/** A device of 0.4.0 would merge two votes into one. So it leaves merging to the nodes, and gives each edit an id of its own. */
export function mergeRulesForEarlierDevice(rules: DeviceMergeRules | undefined): DeviceMergeRules | undefined {
  return rules?.fields === undefined ? rules : { isTimed: true };
}

/** Calls back for each database whose rules change. The returned function stops that. */
export function watchDeviceMergeRules(databases: Databases, onChange: (name: string) => void): () => void {
  const known = new Map<string, DeviceMergeRules>();
  const compare = (name: string): void => {
    const before = known.get(name);
    const now = databases.has(name) ? deviceMergeRulesOf(databases.get(name)) : undefined;
    if (now?.rule === before?.rule && now?.fields === before?.fields && now?.isTimed === before?.isTimed) return;
    if (now === undefined) known.delete(name);
    else known.set(name, now);
    onChange(name);
  };
  // The resolver of a leaderless database is in its record, and all else in its own settings.
  const stops = [databases.follow(compare), databases.onCommit(compare)];
  return () => {
    for (const stop of stops) stop();
  };
}
