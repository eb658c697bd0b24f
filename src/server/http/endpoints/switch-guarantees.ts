/** Lists the guarantees that change with a database's replication strategy, for the HTTP dry run in switching.ts. */

import { isDeepStrictEqual } from 'node:util';
import { type ReplicationStrategyName, usesLogReplication } from '../../../core/config/strategies.ts';
import type { FieldRules } from '../../../core/document/merge/field-rules.ts';

export interface StrategyGuaranteeInputs {
  readonly strategy: ReplicationStrategyName;
  /** `keep` also stands for a leaderless database that keeps siblings. */
  readonly rule: string;
  readonly fields?: FieldRules | undefined;
  /** Undefined: every node has a replica. */
  readonly replicas: number | undefined;
}

const writeGuarantees: Readonly<Record<ReplicationStrategyName, readonly [code: string, text: string]>> = {
  'single-leader': ['needs_majority', 'Writes need the leader and a majority of the nodes.'],
  'multi-leader': [
    'writes_anywhere',
    'Each region or lone node takes writes by itself. The others get them a moment later.',
  ],
  leaderless: ['writes_by_quorum', 'A write is acknowledged when w replicas have it.'],
};

export function describeStrategyGuaranteeChanges(
  from: StrategyGuaranteeInputs,
  to: StrategyGuaranteeInputs,
  openConflicts: number,
) {
  const [wasSingleLeader, isSingleLeader] = [from, to].map(usesLogReplication);
  const rows: readonly (readonly [applies: boolean | undefined, code: string, text: string])[] = [
    [from.strategy !== to.strategy, ...writeGuarantees[to.strategy]],
    [isSingleLeader, 'reads_current', 'A read shows every acknowledged write, and needs the leader for that.'],
    [
      wasSingleLeader,
      'reads_may_lag',
      'A read may lack writes that another node has acknowledged, unless it is part of a session.',
    ],
    [isSingleLeader, 'conflicts_end', 'Of two edits of the same revision, the second one is refused with 409.'],
    [
      wasSingleLeader,
      'conflicts_arise',
      'Two edits of the same revision may both be accepted, and are then in conflict.',
    ],
    [
      openConflicts > 0 && to.rule === 'keep',
      'conflicts_stay',
      'The open conflicts stay until somebody resolves them.',
    ],
    [isSingleLeader, 'transactions_begin', 'Transactions become available.'],
    [wasSingleLeader, 'transactions_end', 'Transactions are refused.'],
    [from.rule !== to.rule, 'rule_changes', `The rule for conflicts changes from ${from.rule} to ${to.rule}.`],
    [
      !isDeepStrictEqual({ ...from.fields }, { ...to.fields }),
      'fields_change',
      `The rules for fields ${to.fields ? 'change' : 'end'}.`,
    ],
    [
      from.replicas !== to.replicas,
      'replicas_change',
      to.replicas === undefined ? 'Every node has a replica.' : `The number of replicas is ${to.replicas}.`,
    ],
  ];
  return rows.flatMap(([applies, code, text]) => (applies === true ? [{ code, text }] : []));
}
