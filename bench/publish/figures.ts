/** The figures of some runs of the benchmark, written as the manual shows them. */

import type { BenchReport } from '../report.ts';
import type { BenchResultRow, RowId, SampleSummary } from '../rows.ts';

const threeDigits = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 });
const twoDigits = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 2 });

/** Three digits are already more than two runs have in common. */
export function formatFigure(value: number): string {
  return threeDigits.format(value);
}

/** Says why the runs cannot stand in one page, or gives undefined. */
function faultOf(runs: readonly BenchReport[]): string | undefined {
  const commits = [...new Set(runs.map(({ commit }) => commit.id))];
  if (commits.length !== 1)
    return `The runs must measure one commit, and they measure ${commits.join(', ') || 'none'}.`;
  if (new Set(runs.map(({ machine }) => `${machine.processor} ${machine.cores} ${machine.node}`)).size > 1)
    return 'The runs must come from one machine and one version of Node.';
  for (const { commit, settings } of runs) {
    const name = `The run of ${settings.parts.join(', ')}`;
    if (commit.modified) return `${name} measured uncommitted changes of src/.`;
    if (settings.against !== undefined) return `${name} was made with --against.`;
    if (!settings.fullSize) return `${name} was made with --quick.`;
  }
  const ids = runs.flatMap(({ rows }) => rows.filter(({ tercet }) => tercet).map(({ id }) => id));
  const repeated = ids.find((id, at) => ids.indexOf(id) !== at);
  return repeated && `Two runs have measured ${repeated}. Leave one of them out.`;
}

export class Figures {
  readonly runs: readonly BenchReport[];

  /** @throws Error unless the runs have the full size, and measure one commit on one machine */
  constructor(runs: readonly BenchReport[]) {
    const fault = faultOf(runs);
    if (fault !== undefined) throw new Error(fault);
    this.runs = runs.map((run) => ({ ...run, rows: run.rows.filter(({ tercet }) => tercet) }));
  }

  #row(id: RowId): BenchResultRow {
    const row = this.runs.flatMap(({ rows }) => rows).find((each) => each.id === id);
    if (row === undefined) throw new Error(`No run has measured ${id}.`);
    return row;
  }

  summary(id: RowId, side: 'tercet' | 'peer'): SampleSummary {
    const summary = this.#row(id)[side];
    if (summary === undefined) throw new Error(`The run of ${id} lacks the other system. Name it in --systems.`);
    return summary;
  }

  tercet(id: RowId): string {
    return formatFigure(this.summary(id, 'tercet').median);
  }

  hasPeer(id: RowId): boolean {
    return this.#row(id).peer !== undefined;
  }

  /** Above 1, Tercet is better. Empty where one of the two figures is zero. */
  ratio(id: RowId): string {
    const { ratio } = this.#row(id);
    return ratio ? `${twoDigits.format(ratio)}×` : '';
  }

  /** The other system's figure, with the ratio behind it. */
  beside(id: RowId): string {
    const [figure, ratio] = [formatFigure(this.summary(id, 'peer').median), this.ratio(id)];
    return ratio === '' ? figure : `${figure} (${ratio})`;
  }
}
