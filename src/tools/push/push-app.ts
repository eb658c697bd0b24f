/**
 * Makes a cluster match an app's config file, through public routes alone. A push keeps no state: it compares, and writes the
 * differences. So a second push changes nothing, and one that was killed goes on when it is repeated.
 *
 * 1. Templates go before their databases, so that a database that somebody creates meanwhile has the new settings. One whose creation
 *    had already read the former template is left to a second comparison.
 * 2. The sign-up opens and old versions retire last, when the cluster is ready for the new version.
 * 3. A push deletes no database and no template, and begins a switch only when it may.
 */

import { forEachConcurrently } from '../../core/runtime/bounded-concurrency.ts';
import { waitUntilNodeIsCurrent } from '../admin/database-requests.ts';
import { NodeAdminRequestError } from '../admin/running-node-client.ts';
import { formatCount, formatCountWithNoun, formatNameList } from '../reporting/counts.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';
import type { AppSpec } from './app-spec.ts';
import type { PlanEntry, PushContext } from './plan.ts';
import { planClusterSettings } from './plan-cluster-settings.ts';
import { planFixedDatabase, planTemplates } from './plan-documents.ts';
import { planTemplateDatabases } from './plan-replication.ts';

export interface PushOptions extends PushContext {
  readonly isDryRun?: boolean;
  readonly progress?: Pick<CliProgressReporter, 'print' | 'show'>;
}

export interface PushOutcome {
  /** How many entries of the plan change something. */
  readonly changes: number;
  /** Whether databases keep another strategy than the file names. */
  readonly needsSwitch: boolean;
}

/** Prints the plan, and applies it. @throws NodeAdminRequestError, OptionsError */
export async function pushApp(app: AppSpec, options: PushOptions): Promise<PushOutcome> {
  const { isDryRun, node, progress } = options;
  const planExisting = () =>
    planTemplateDatabases(options, app.templates, (done, all) =>
      progress?.show(`Reading databases: ${formatCount(done)} of ${formatCount(all)}`),
    );
  await waitUntilNodeIsCurrent(node);
  const templates = await planTemplates(options, app);
  const { first, last } = await planClusterSettings(options, app);
  const fixed: PlanEntry[] = [];
  for (const database of app.databases) fixed.push(...(await planFixedDatabase(options, app, database)));
  const early = [...first, ...templates, ...fixed, ...(await planExisting())];
  const plan = [...early, ...last];
  const changes = plan.filter(({ kind }) => kind === 'change' || kind === 'databases');
  for (const entry of [...changes, ...plan.filter((each) => !changes.includes(each))])
    progress?.print(formatEntry(entry));
  if (!isDryRun) {
    await applyAll(early, options);
    if (templates.some(({ kind }) => kind === 'change')) await applyAll(await planExisting(), options);
    await applyAll(last, options);
  }
  return { changes: changes.length, needsSwitch: plan.some(({ kind }) => kind === 'unswitched') };
}

function formatEntry({ differences = [], kind, title }: PlanEntry): string {
  const bullet = kind === 'note' || kind === 'unswitched' ? '!' : '-';
  return [`${bullet} ${title}`, ...differences.map((difference) => `    ${difference}`)].join('\n');
}

/** A database that refuses does not hold up the others. A cluster that does not answer ends the push. */
async function applyAll(entries: readonly PlanEntry[], { progress }: PushOptions): Promise<void> {
  const refusals = new Map<string, string>();
  for (const entry of entries) {
    if (entry.kind === 'change') await entry.apply();
    if (entry.kind !== 'databases') continue;
    let done = 0;
    await forEachConcurrently(entry.names, entry.concurrency, async (name) => {
      await entry.apply(name).catch((error: unknown) => {
        if (!(error instanceof NodeAdminRequestError) || error.status === undefined || error.status === 503)
          throw error;
        refusals.set(name, error.message);
      });
      done += 1;
      if (done < entry.names.length) progress?.show(`${entry.title}: ${formatCount(done)} done`);
    });
  }
  const [reason] = refusals.values();
  if (reason === undefined) return;
  const names = formatNameList([...refusals.keys()]);
  throw new NodeAdminRequestError(
    `${formatCountWithNoun(refusals.size, 'database')} could not be changed: ${names}. ${reason}`,
  );
}
