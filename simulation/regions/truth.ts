/** Facts that show a broken promise at once, although no client may notice it: of checkpoints, and of settled conflicts. */

import { emptyRevisionGraph } from '../../src/core/document/graph/revision-graph.ts';
import { revisionsMissingFromGraph } from '../../src/core/document/graph/revision-path.ts';
import { digest128 } from '../digest.ts';
import type { Violation } from '../history.ts';
import { nameOfLink, type SavedCheckpoint, type SimulatedReplicaContent, type ToldRevision } from './content.ts';

interface ObservedResolution {
  readonly region: string;
  readonly revisions: string;
}

export class RegionsTruth {
  /** How conflicts were settled, by their sides. */
  readonly #resolutions = new Map<string, ObservedResolution>();
  readonly #violations: Violation[] = [];
  readonly #contentsOf: (place: string) => readonly SimulatedReplicaContent[];

  constructor(contentsOf: (place: string) => readonly SimulatedReplicaContent[]) {
    this.#contentsOf = contentsOf;
  }

  /** A target saves a checkpoint. It must have everything that its source had at the sequence in there. */
  seeCheckpoint({ checkpoint, link }: SavedCheckpoint, target: SimulatedReplicaContent): void {
    const through = Number(checkpoint.source_last_seq);
    const [source] = this.#contentsOf(link.from).toSorted((a, b) => b.sequence - a.sequence);
    // The only node that had applied so much may have lost its disk.
    if (source === undefined || source.sequence < through) return;
    // A document that changed later may have been read in its newer state.
    const [lost] = [...source.documents].flatMap(([id, { graph, sequence }]) => {
      const leaves = sequence > through ? [] : graph.leaves.map(({ revision }) => revision);
      const here = target.documents.get(id)?.graph ?? emptyRevisionGraph;
      return revisionsMissingFromGraph(here, leaves, digest128).missing.map((revision) => `${revision} of ${id}`);
    });
    if (lost === undefined) return;
    const message = `the checkpoint ${nameOfLink(link)} names ${through}, and ${link.to} lacks ${lost}`;
    this.#violations.push({ checker: 'checkpoints', message });
  }

  /** A region settles a conflict. Every region must make the same revisions of the same sides. */
  seeResolution(region: string, sides: string, made: readonly ToldRevision[]): void {
    const revisions = made.map(({ revision }) => revision).join(', ');
    const known = this.#resolutions.get(sides) ?? { region, revisions };
    this.#resolutions.set(sides, known);
    if (known.revisions === revisions) return;
    const message = `${known.region} made ${known.revisions} of ${sides}, and ${region} made ${revisions}`;
    this.#violations.push({ checker: 'resolvers', message });
  }

  violations(): readonly Violation[] {
    return this.#violations;
  }
}
