/** Faults that the search has found, each with the shortened plan that showed it. */

export const findings: Readonly<Record<string, string>> = {
  'a node that restarts with a rule for conflicts logs an error': '7 restart:9094+5',
};
