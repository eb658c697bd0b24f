/** The sentences of `tercet check`. */

import { type CopyFault, unknownRevision } from '../../../core/check/odd-copies.ts';
import type { DocumentDifference } from '../../../core/check/repair-plan.ts';
import type { CheckRunResult } from '../../../replication/check/check-run.ts';
import { formatCountWithNoun, formatNameList } from '../../reporting/counts.ts';

const faultTexts: Readonly<Record<CopyFault, (revision: string) => string>> = {
  unreadable: (revision) =>
    revision === unknownRevision
      ? 'cannot read the document'
      : `cannot read revision ${revision}, or has a damaged attachment of it`,
  outdated: (revision) => `still has the replaced revision ${revision}`,
  returned: (revision) => `has revision ${revision}, although the document was deleted`,
  changed: (revision) => `has other bytes under revision ${revision}`,
  lacking: (revision) => `lacks revision ${revision}`,
  extra: (revision) => `has revision ${revision}, which others do not know`,
};

/** The id is quoted, because it may have line breaks or a terminal's control characters. */
export function formatDocumentDifference(
  database: string,
  { abstaining = [], id, odd, right }: DocumentDifference,
): string {
  const faults = odd.map(({ fault, node, revision }) => `${node} ${faultTexts[fault](revision)}`);
  const sources = right.length > 0 ? `Right: ${right.join(', ')}.` : 'Which copy is right is not known.';
  const copies = abstaining.map((node) => ` ${node} has no vote, because it has copied another replica.`);
  return `${database} ${JSON.stringify(id)}: ${faults.join('; ')}. ${sources}${copies.join('')}`;
}

interface CheckSummary extends CheckRunResult {
  readonly databases: number;
  readonly documents: number;
  /** The most replicas that a database has. */
  readonly replicasMax: number;
  /** The databases that each gap concerns. */
  readonly gaps: ReadonlyMap<string, ReadonlySet<string>>;
  /** No repair has run, and one could replace some odd copy. */
  readonly canRepair: boolean;
}

export function formatCheckSummary(summary: CheckSummary): string {
  const gaps = Array.from(
    summary.gaps,
    ([gap, names]) => `Not compared in ${formatNameList([...names].sort())}: ${gap}`,
  );
  return [...gaps, conclusionOf(summary)].join('\n');
}

function conclusionOf({ canRepair, complete, databases, differing, documents, replicasMax }: CheckSummary): string {
  const extent = `${formatCountWithNoun(documents, 'document')} in ${formatCountWithNoun(databases, 'database')}`;
  if (differing.length === 0) {
    if (!complete) return `No difference was found among ${extent}, but not every replica was compared.`;
    return `${replicasMax > 1 ? 'All replicas are equal' : 'There is only one replica, and it can be read'}: ${extent}.`;
  }
  const count = differing.reduce((sum, each) => sum + each.documents, 0);
  const found = `The replicas of ${formatNameList(differing.map(({ database }) => database).sort())} differ in ${formatCountWithNoun(count, 'document')}.`;
  if (canRepair) return `${found} "tercet check --repair" replaces the odd copies.`;
  return complete
    ? `${found} Where the right copy is not known, read the document at all nodes, and save it again with the right content. A repair of the others may have to wait for that. docs/operating/checking.md says more.`
    : `${found} A repair needs every replica.`;
}
