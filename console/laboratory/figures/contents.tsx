/** The data of a replica: the end of its log, and its documents with their conflicts. */

import { GitBranch } from 'lucide-preact';
import type { LogCell, ShownDocument } from '../../../simulation/laboratory/happening.ts';
import { epochClass } from '../../diagram/epochs.ts';
import type { Colours } from '../experiment/colours.ts';
import { nameOf } from '../experiment/names.ts';
import { terms } from '../experiment/sentences.ts';
import { RevisionGraph } from './revision-graph.tsx';

const cellsMax = 5;
const valuesMax = 3;

export function Log({ cells }: { cells: readonly LogCell[] }) {
  return (
    <span class="lab-log">
      {cells.slice(-cellsMax).map(({ index, epoch, value, isCommitted, isBranch }) => (
        <span
          key={`${index} ${epoch}`}
          class={epochClass(epoch)}
          data-committed={isCommitted}
          title={`${terms().epoch} ${epoch}`}
        >
          <small>
            {index}
            {value !== undefined && ` e${epoch}`} {isBranch && <GitBranch />}
          </small>
          {value === undefined ? `★${epoch}` : nameOf(value)}
        </span>
      ))}
    </span>
  );
}

export function Documents({ documents, colours }: { documents: readonly ShownDocument[]; colours: Colours }) {
  return documents.map(({ id, values, graph = [], branches = [] }) => (
    <span key={id} class="lab-document">
      <small>{nameOf(id)}</small>
      {values.slice(0, valuesMax).map((value, index) => (
        <b key={`${index} ${value}`} class={`lab-value ${epochClass(colours.get(value))}`}>
          {index > 0 && <GitBranch />}
          {nameOf(value)}
        </b>
      ))}
      {values.length > valuesMax && <small>+{values.length - valuesMax}</small>}
      {branches.slice(-valuesMax).map((value) => (
        <span key={value} class="lab-tag" title={terms().branch}>
          <GitBranch /> {nameOf(value)}
        </span>
      ))}
      {graph.length > 1 && <RevisionGraph graph={graph} colours={colours} />}
    </span>
  ));
}
