/** Reads the rules of docs/alerts.yml that select the metric `tercet_finding`. */

import { readFileSync } from 'node:fs';
import { parse } from 'yaml';

interface AlertRule {
  readonly alert: string;
  readonly expr: string;
}

const { groups } = parse(readFileSync(new URL('../../docs/alerts.yml', import.meta.url), 'utf8')) as {
  readonly groups: readonly { readonly rules: readonly AlertRule[] }[];
};

/** Only this form fires for every sample that it selects. */
const form = /^max(?: by \([\w, ]+\) )?\(tercet_finding\{cause(=|=~|!~)"([\w|]+)"\}\)$/;

export const findingAlertRules = groups
  .flatMap(({ rules }) => rules)
  .filter(({ expr }) => expr.includes('tercet_finding'))
  .map(({ alert, expr }) => {
    const [, operator, causes] = form.exec(expr) ?? [];
    if (causes === undefined) throw new Error(`${alert} has a form that tests cannot evaluate: ${expr}`);
    return { alert, causes: causes.split('|'), isNegated: operator === '!~' };
  });

export function alertsOfCause(cause: string): readonly string[] {
  return findingAlertRules
    .filter(({ causes, isNegated }) => causes.includes(cause) !== isNegated)
    .map(({ alert }) => alert);
}
