/** A device's replica of the one document, on the cores of src/sdk/device. The profile `devices` has its storage and its pace. */

import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import { FieldWriteIdAllocator } from '../../src/core/document/merge/edit-field-versions.ts';
import { resolveDeviceConflict } from '../../src/sdk/device/core/conflict-resolution.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  hasUnsentRevisions,
} from '../../src/sdk/device/core/document-entry.ts';
import { applyDeviceEdit, parentRevisionsForEdit } from '../../src/sdk/device/core/edits.ts';
import { applyPulledDocument } from '../../src/sdk/device/core/pulled-documents.ts';
import { applyPushAcknowledgement, buildDocumentPushOffer } from '../../src/sdk/device/core/push-offers.ts';
import { digest128 } from '../digest.ts';
import type { SimulatedNetwork } from '../network.ts';
import { readMembers, writeMembers } from './bodies.ts';
import type { AuthorView, PlannedEdit } from './oracles.ts';
import type { MergingReplica, MergingReplicaOptions } from './replica.ts';

export class MergingPhone {
  readonly name: string;
  readonly #options: MergingReplicaOptions;
  #entry: DeviceDocumentEntry;
  #runs: FieldWriteIdAllocator;
  #lives = 0;

  constructor(options: MergingReplicaOptions, first: DeviceDocumentEntry) {
    this.name = options.name;
    this.#options = options;
    this.#entry = first;
    this.#runs = new FieldWriteIdAllocator(this.name);
  }

  restart(): void {
    this.#runs = new FieldWriteIdAllocator(`${this.name} ${++this.#lives}`);
  }

  get sides(): readonly RevisionId[] {
    return deviceEntryLiveLeaves(this.#entry).map(({ rev }) => rev);
  }

  get hasUnsent(): boolean {
    return hasUnsentRevisions(this.#entry);
  }

  screen(): AuthorView {
    const sides = deviceEntryLiveLeaves(this.#entry).map(({ body }) => readMembers(body));
    return { author: this.name, hasClock: true, mayResolve: true, sides };
  }

  edit({ deleted, members, of }: PlannedEdit): void {
    const parents = of.length > 0 ? of.map((at) => this.sides[at]!) : parentRevisionsForEdit(this.#entry, undefined)!;
    const { entry } = applyDeviceEdit(this.#entry, { parents, deleted, body: writeMembers(members) }, this.#writing);
    this.#entry = resolveDeviceConflict(entry, this.#writing);
  }

  /** Sends the unsent edits, if there are any, and asks for the document. */
  sync(node: MergingReplica, network: SimulatedNetwork<() => void>, onTaken: () => void): void {
    const { nowMs, rules } = this.#options;
    const offer = buildDocumentPushOffer(this.#entry);
    const revisions = offer.revisions.map((each) => ({ ...each, ageMs: rules.editAgeMsOf(each, nowMs()) }));
    network.send(this.name, node.name, () => {
      node.takeFromDevice(revisions);
      onTaken();
      const document = node.readForDevice();
      network.send(node.name, this.name, () => {
        this.#entry = applyPulledDocument(applyPushAcknowledgement(this.#entry, offer), document, this.#writing);
      });
    });
  }

  get #writing(): DeviceWriteContext {
    const { name, nowMs, rule } = this.#options;
    const merges = rule === 'merge' ? rule : undefined;
    return { digest: digest128, rule: merges, user: name, ms: nowMs(), writer: name, runs: this.#runs };
  }
}
