/** Gives the findings of `tercet status` and the console to the metric `tercet_finding`, on which docs/alerts.yml builds. */

import { englishClusterHealthTexts } from './health-messages.ts';
import { summarizeClusterHealth } from './health-summary.ts';
import type { ClusterOverview } from './overview.ts';

type FindingLabels = Readonly<Record<string, string>>;

/** One set of labels for each database that a finding names, or else for each node. */
export function findingLabelsOf(overview: ClusterOverview): readonly FindingLabels[] {
  const { findings } = summarizeClusterHealth(overview, englishClusterHealthTexts, () => '');
  return findings.flatMap(({ cause, databases, nodes }): FindingLabels[] => {
    if (databases?.names.length) return databases.names.map((database) => ({ cause, database }));
    // Prometheus gives the label `node` to the machine of a target in many setups.
    return nodes.length === 0 ? [{ cause }] : [...new Set(nodes)].map((member) => ({ cause, member }));
  });
}
