/** The push of a browser replica's sync loop: sends unsent edits by `_bulk_docs`, and stores the node's answers. */

import { hasHttpStatus, isTransientError, RequestError } from '../../client/client-errors.ts';
import { asUnaskedCreation } from '../core/blind-creations.ts';
import {
  type DeviceDocumentEntry,
  type DeviceEntryChange,
  type DeviceWriteContext,
  neverAcknowledgedRevisions,
} from '../core/document-entry.ts';
import type { DeviceReplicaChange, DeviceReplicaPageIndex } from '../core/pages.ts';
import { replicaChangeFromPush } from '../core/pulled-batch.ts';
import { PushDeltaEncoder } from '../core/push-deltas.ts';
import {
  applyPushAcknowledgement,
  applyPushRefusal,
  buildDocumentPushOffer,
  type DocumentPushOffer,
  freezeDraftRevisions,
  isFrozen,
  type PushRefusal,
} from '../core/push-offers.ts';
import { PushOutbox, unsentContentBytesOf, unsentEditsFingerprint } from '../core/push-outbox.ts';
import { RecentlyAcknowledgedPushes } from '../core/push-receipts.ts';
import { withdrawRefusedMerges } from '../core/refused-merges.ts';
import { hasUnofferedEdits } from '../core/unruled-edits.ts';
import { StorageFullError } from '../ports/storage.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';
import { noteUnrecordedOffer } from '../storage/unrecorded-offers.ts';
import { recoverFromLostAttachments } from './lost-attachments.ts';
import { buildPushRequestBody } from './push-body.ts';
import type { DeviceSyncContext } from './sync-link.ts';

type Failed = PushRefusal & { readonly id: string; readonly rev?: string };
type Decide = (pages: DeviceReplicaPageIndex, context: DeviceWriteContext) => DeviceReplicaChange | undefined;

/** Errors that the same edit would get again. */
const permanentErrors = /forbidden|unauthorized|doc_validation|bad_request|too_large|illegal_docid|missing_stub/;

/** As base64, this fits into the largest request that a node takes. */
const contentBytesMax = 450_000_000;

export class UnsentEditPusher {
  readonly outbox = new PushOutbox();
  readonly receipts = new RecentlyAcknowledgedPushes();
  /** Answers for which the device has no space yet, each with the keys of its offers. */
  readonly unstored = new Map<Decide, readonly string[]>();
  readonly #encoder = new PushDeltaEncoder();
  readonly #link: DeviceSyncContext;
  readonly #onEnd: (error?: unknown) => void;
  #instance: string | undefined;

  /** @param onEnd is called at the end of each request, with the error of one that has failed as a whole */
  constructor(link: DeviceSyncContext, onEnd: (error?: unknown) => void) {
    this.#link = link;
    this.#onEnd = onEnd;
  }

  /** The node and the state of its data, for which receipts count. */
  get receiver(): string {
    return `${this.#link.nodes.url} ${this.#link.replica.pages.facts.comparison}`;
  }

  /**
   * Makes the next foreground request, and begins one in the background. A full device sends its edits, too.
   * @param isResumed no pull has come to its end since the tab was opened, the connection broke, or another node answered
   */
  async push(isResumed: boolean): Promise<void> {
    const { outbox, receipts, receiver, unstored } = this;
    const { createIfNew, nodes, replica } = this.#link;
    const { url } = nodes;
    const { instance } = replica.pages.facts;
    if (url === undefined || awaitsFieldRules(replica)) return;
    // Edits that a deleted shared database took are not for its successor.
    if (createIfNew && instance !== this.#instance) receipts.moveTo(receiver);
    this.#instance = instance;
    const resend = receipts.resend(receiver);
    const hasMoved = !resend || (await this.#store(resend));
    if (hasMoved) receipts.moveTo(receiver);
    if (unstored.size > 0) await this.#storeEarlierAnswers();

    const choose = this.#entryChooser(isResumed);
    let chosen = choose();
    const freeze = () => {
      chosen = choose().map((entries) => entries.map(freezeDraftRevisions));
      return { entries: chosen.flat() };
    };
    const areFrozen = chosen.flat().every(isFrozen) || (await this.#store(freeze));
    const drafts = await planDraftOffers(areFrozen, replica);
    if (drafts === 'hold_back') chosen = choose().map((entries) => entries.filter(isFrozen));

    const [foreground = [], background = []] = chosen.map((entries) =>
      entries.map(buildDocumentPushOffer).map((offer) => (hasMoved ? receipts.shortened(offer) : offer)),
    );
    if (background.length > 0) {
      const ids = background.map(({ id }) => id);
      outbox.background.add(ids);
      void this.#deliver(url, background, ids);
    }
    if (foreground.length > 0) await this.#deliver(url, foreground);
    else if (unstored.size > 0 || !hasMoved || drafts === 'hold_back') throw new StorageFullError();
  }

  /** Stores them in their order, as far as the storage has space. */
  async #storeEarlierAnswers(): Promise<void> {
    for (const [answer] of this.unstored) {
      if (!(await this.#store(answer, 'relaxed'))) return;
      this.unstored.delete(answer);
    }
  }

  /** The function gives the entries for the foreground and for the background, from the replica as it is at each call. */
  #entryChooser(isResumed: boolean): () => DeviceDocumentEntry[][] {
    const { createIfNew, replica } = this.#link;
    const answered = new Set([...this.unstored.values()].flat());
    // Only a pull tells whether a shared database is still the one that took an edit.
    const mayResend = !(createIfNew && isResumed);
    // Only a pull makes the edits again that lack the rules, such as those that a sign-in has brought.
    const awaitsRedo = !replica.hasAppliedRules && Boolean(replica.pages.facts.fields);
    const mayGo = (entry: DeviceDocumentEntry) =>
      !answered.has(unsentEditsFingerprint(entry)) &&
      !(awaitsRedo && hasUnofferedEdits(entry)) &&
      (mayResend || neverAcknowledgedRevisions(entry)?.length);
    const unblocked = (entry: DeviceDocumentEntry) => (replica.isFull ? asUnaskedCreation(entry) : entry);
    return () => this.outbox.next(replica.pending().filter(mayGo).map(unblocked), Date.now());
  }

  /** False when the storage is full. */
  async #store(decide: Decide, access?: 'relaxed'): Promise<boolean> {
    try {
      await this.#link.replica.change((pages, context) => {
        // The database may have been forgotten meanwhile, or the person may have signed out.
        this.#link.signal.throwIfAborted();
        return decide(pages, context);
      }, access);
      return true;
    } catch (error) {
      if (error instanceof StorageFullError) return false;
      throw error;
    }
  }

  async #deliver(url: string, offers: readonly DocumentPushOffer[], background?: readonly string[]): Promise<void> {
    const { outbox } = this;
    let failure: unknown;
    try {
      const encoder = this.#link.nodes.deltasUrl === url ? this.#encoder : undefined;
      await this.#applyResponse(url, offers, await send(this.#link, url, offers, encoder));
    } catch (error) {
      const isRefusal = error instanceof RequestError;
      // These refusals would meet every edit.
      if (!background && isRefusal && (isTransientError(error) || error.status < 500)) throw error;
      failure = error;
      const { message: reason, name } = error as Error;
      outbox.failed(offers, isRefusal ? error : { error: name, reason }, true);
      // The failure of one document is no reason to leave a node.
      if (background) this.#link.nodes.stayAt(url);
      else this.receipts.forgetNode();
    }
    outbox.background.delete(background!);
    outbox.ended(offers, Date.now());
    this.#onEnd(failure);
  }

  async #applyResponse(url: string, offers: readonly DocumentPushOffer[], rows: readonly Failed[]): Promise<void> {
    const { outbox, receipts } = this;
    const { replica } = this.#link;
    const failed = new Map(rows.map((row) => [row.id, row]));
    const anonymousRefusal = replica.options.user === undefined && rows.find(({ error }) => error === 'unauthorized');
    const steps = new Map<DocumentPushOffer, DeviceEntryChange>();
    for (const offer of offers) {
      const row = failed.get(offer.id);
      outbox.delays.delete(offer.id);
      if (!row) steps.set(offer, (entry) => applyPushAcknowledgement(entry, offer));
      else if (!permanentErrors.test(row.error)) outbox.failed([offer], row, false);
      else if (row.error === 'missing_stub')
        steps.set(offer, await recoverFromLostAttachments(this.#link, url, offer, row));
      else if (!anonymousRefusal || row.error !== 'unauthorized')
        steps.set(offer, (entry, context) => {
          const hasMerge = offer.revisions.some(({ isMerge }) => isMerge);
          return (
            (hasMerge && withdrawRefusedMerges(entry, offer, rows, context)) || applyPushRefusal(entry, offer, row)
          );
        });
    }
    const acknowledged = offers.filter(({ id }) => !failed.has(id));
    receipts.add(acknowledged, Date.now());
    const answer: Decide = (pages, context) => replicaChangeFromPush(pages, [...steps], context);
    if (steps.size > 0 && !(await this.#store(answer, 'relaxed')))
      this.unstored.set(answer, [...steps.keys()].map(unsentEditsFingerprint));
    if (anonymousRefusal) throw new RequestError(401, anonymousRefusal.error, anonymousRefusal.reason, 'unknown');
  }
}

/** Only a pull tells whether the edits must be made again under rules of fields. A full device can do without storing that there are none. */
function awaitsFieldRules({ hasFieldsAtNode, isFull, pages: { facts } }: DeviceReplica): boolean {
  if (hasFieldsAtNode) return !facts.fields;
  return !facts.instance && !(isFull && hasFieldsAtNode === false);
}

/**
 * A draft's next save replaces its last revision, unless the replica has stored that one as frozen. A full device cannot store that.
 *
 * | Frozen | Rules of fields | Plan                       | The draft's next save                                 |
 * |--------|-----------------|----------------------------|-------------------------------------------------------|
 * | yes    | any             | `send`                     | follows the offered revision                          |
 * | no     | no              | `send`, if it can be noted | at worst stands beside the offered revision           |
 * | no     | yes             | `hold_back`                | would stand beside it, and the rules would count both |
 */
async function planDraftOffers(areFrozen: boolean, replica: DeviceReplica): Promise<'send' | 'hold_back'> {
  return areFrozen || (!replica.pages.facts.fields && (await noteUnrecordedOffer(replica))) ? 'send' : 'hold_back';
}

/**
 * A node may lack what a request leaves out: the base of a delta, or the content of an attachment. Those documents go again with more,
 * first without deltas and then with all contents.
 */
async function send(
  link: DeviceSyncContext,
  url: string,
  offers: readonly DocumentPushOffer[],
  encoder?: PushDeltaEncoder,
  withAllContents = false,
): Promise<readonly Failed[]> {
  const deltas = encoder?.encode(offers, link.replica);
  let failed: Failed[] = [];
  try {
    if (unsentContentBytesOf(offers) > contentBytesMax)
      throw new RequestError(
        413,
        'too_large',
        `A device sends at most ${contentBytesMax} bytes at once.`,
        'did_not_happen',
      );
    const body = await buildPushRequestBody(link, deltas ?? offers, withAllContents);
    failed = await link.nodes.json(`${link.path}/_bulk_docs`, { body, url, signal: link.signal });
  } catch (error) {
    if (!hasHttpStatus(error, 400, 413)) throw error;
    if (deltas) {
      encoder!.refused();
      return send(link, url, offers);
    }
    // No node has judged an edit that a proxy refuses. It waits until somebody raises the proxy's limit.
    const kind = error.subcode === 'proxy' ? 'proxy' : error.status === 413 ? 'too_large' : 'bad_request';
    if (offers.length === 1) return [{ id: offers[0]!.id, error: kind, reason: error.reason }];
    for (const offer of offers) failed.push(...(await send(link, url, [offer], undefined, withAllContents)));
    return failed;
  }
  // To a node of 0.4.0, `_delta` is an unknown special field.
  const lack = deltas ? /missing_|doc_validation/ : /missing_stub/;
  const ids = new Set(failed.filter(({ error }) => lack.test(error)).map(({ id }) => id));
  if (withAllContents || ids.size === 0) return failed;
  if (deltas) encoder!.refused();
  const incomplete = offers.filter(({ id }) => ids.has(id));
  return [...failed.filter(({ id }) => !ids.has(id)), ...(await send(link, url, incomplete, undefined, !deltas))];
}
