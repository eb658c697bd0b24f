/** Sends unsent edits by `_bulk_docs`, and stores what the node says of them. core/outbox.ts chooses them. */

import { hasStatus, isPassing, RequestError } from '../../client/client-errors.ts';
import { type Entry, neverTaken, type Writing } from '../core/entry.ts';
import { type Offer, offerOf, type Refusal, refuse, sealed, taken } from '../core/offers.ts';
import { keyOf, Outbox } from '../core/outbox.ts';
import type { Change, Pages } from '../core/pages.ts';
import { factsAfterPush } from '../core/pulled.ts';
import { Receipts } from '../core/receipts.ts';
import { StorageFullError } from '../ports/storage.ts';
import type { Link } from './link.ts';
import { requestBody } from './push-body.ts';

type Failed = Refusal & { readonly id: string };
type Decide = (pages: Pages, writing: Writing) => Change;

/** Errors that the same edit would get again. */
const lasting = /forbidden|unauthorized|doc_validation|bad_request|too_large|illegal_docid|missing_stub/;

/** As base64, this fits into the largest request that a node takes. */
const contentBytesMax = 450_000_000;

export class Pusher {
  readonly outbox = new Outbox();
  readonly receipts = new Receipts();
  /** Answers for which the device has no room yet, each with the keys of its offers. */
  readonly unstored = new Map<Decide, readonly string[]>();
  readonly #link: Link;
  readonly #onEnd: (error?: unknown) => void;
  #instance: string | undefined;

  /** @param onEnd hears of the end of each request, with the error of one that has failed as a whole */
  constructor(link: Link, onEnd: (error?: unknown) => void) {
    this.#link = link;
    this.#onEnd = onEnd;
  }

  /** The node and the state of its data, for which receipts count. */
  get taker(): string {
    return `${this.#link.nodes.url} ${this.#link.replica.pages.facts.comparison}`;
  }

  /**
   * Makes the next request in front, and begins one aside. A full device sends its edits, too.
   * @param isResumed no pull has come to its end since the tab was opened, the line broke, or another node answered
   */
  async push(isResumed: boolean): Promise<void> {
    const { outbox, receipts, taker, unstored } = this;
    const { createIfNew, nodes, replica } = this.#link;
    const { url } = nodes;
    if (url === undefined) return;
    // Edits that a deleted shared database took are not for its successor.
    const { instance } = replica.pages.facts;
    if (createIfNew && instance !== this.#instance) receipts.moveTo(taker);
    this.#instance = instance;
    const doubted = receipts.doubted(taker);
    const hasMoved = !doubted || (await this.#store(doubted));
    if (hasMoved) receipts.moveTo(taker);
    for (const [answer] of unstored) {
      if (!(await this.#store(answer, 'relaxed'))) break;
      unstored.delete(answer);
    }
    const answered = new Set([...unstored.values()].flat());
    // Only a pull tells whether a shared database is still the one that took an edit.
    const mayGo = (entry: Entry) => !(createIfNew && isResumed) || neverTaken(entry)?.length;
    const choose = () =>
      outbox.next(
        replica.open().filter((entry) => !answered.has(keyOf(entry)) && mayGo(entry)),
        Date.now(),
      );
    let chosen: Entry[][] = choose();
    // Without room the offer leaves unsealed. At worst the draft's next save then stands beside it, and not after it.
    if (chosen.flat().some((entry) => sealed(entry) !== entry))
      await this.#store(() => {
        chosen = choose().map((entries) => entries.map(sealed));
        return { entries: chosen.flat() };
      });
    const [front = [], aside = []] = chosen.map((entries) =>
      entries.map(offerOf).map((offer) => (hasMoved ? receipts.shortened(offer) : offer)),
    );
    if (aside.length > 0) {
      const ids = aside.map(({ id }) => id);
      outbox.aside.add(ids);
      void this.#deliver(url, aside, ids);
    }
    if (front.length > 0) await this.#deliver(url, front);
    else if (unstored.size > 0 || !hasMoved) throw new StorageFullError();
  }

  /** False when there is no room. */
  async #store(decide: Decide, access?: 'relaxed'): Promise<boolean> {
    try {
      await this.#link.replica.change((pages, writing) => {
        // The database may have been forgotten meanwhile, or the person may have signed out.
        this.#link.signal.throwIfAborted();
        return decide(pages, writing);
      }, access);
      return true;
    } catch (error) {
      if (error instanceof StorageFullError) return false;
      throw error;
    }
  }

  async #deliver(url: string, offers: readonly Offer[], aside?: readonly string[]): Promise<void> {
    const { outbox } = this;
    let failure: unknown;
    try {
      await this.#answer(url, offers, await send(this.#link, url, offers));
    } catch (error) {
      const isRefusal = error instanceof RequestError;
      // These refusals would meet every edit.
      if (!aside && isRefusal && (isPassing(error) || error.status < 500)) throw error;
      failure = error;
      const { message: reason, name } = error as Error;
      outbox.failed(offers, isRefusal ? error : { error: name, reason }, true);
      // The trouble of one document is no reason to leave a node.
      if (aside) this.#link.nodes.stayAt(url);
      else this.receipts.doubt();
    }
    outbox.aside.delete(aside!);
    outbox.ended(offers, Date.now());
    this.#onEnd(failure);
  }

  async #answer(url: string, offers: readonly Offer[], rows: readonly Failed[]): Promise<void> {
    const { outbox, receipts } = this;
    const { onDemand, replica } = this.#link;
    const failed = new Map(rows.map((row) => [row.id, row]));
    const nameless = replica.options.user === undefined && rows.find(({ error }) => error === 'unauthorized');
    const steps = new Map<Offer, (entry: Entry, writing: Writing) => Entry>();
    for (const offer of offers) {
      const row = failed.get(offer.id);
      outbox.delays.delete(offer.id);
      // Without this code the edit counts as refused, and the person decides.
      const code = row?.error === 'missing_stub' && (await onDemand().catch(replica.options.onFault));
      if (!row) steps.set(offer, (entry) => taken(entry, offer));
      else if (!lasting.test(row.error)) outbox.failed([offer], row, false);
      else if (code) steps.set(offer, await code.withoutLostContents(this.#link, url, offer, row));
      else if (!nameless || row.error !== 'unauthorized') steps.set(offer, (entry) => refuse(entry, offer, row));
    }
    receipts.add(
      offers.filter(({ id }) => !failed.has(id)),
      Date.now(),
    );
    const answer: Decide = (pages, writing) => ({
      entries: [...steps].map(([{ id }, step]) => step(pages.entry(id), writing)),
      facts: factsAfterPush(pages),
    });
    if (steps.size > 0 && !(await this.#store(answer, 'relaxed')))
      this.unstored.set(answer, [...steps.keys()].map(keyOf));
    if (nameless) throw new RequestError(401, nameless.error, nameless.reason, 'unknown');
  }
}

async function send(
  link: Link,
  url: string,
  offers: readonly Offer[],
  withAllContents = false,
): Promise<readonly Failed[]> {
  const failed: Failed[] = [];
  try {
    const stubs = offers.flatMap(({ revisions }) => revisions.flatMap(({ attachments = [] }) => attachments));
    if (stubs.reduce((sum, { length, revpos }) => sum + (revpos ? 0 : length), 0) > contentBytesMax)
      throw new RequestError(
        413,
        'too_large',
        `A device sends at most ${contentBytesMax} bytes at once.`,
        'did_not_happen',
      );
    const body = await requestBody(link, offers, withAllContents);
    failed.push(...(await link.nodes.json<Failed[]>(`${link.path}/_bulk_docs`, { body, url, signal: link.signal })));
  } catch (error) {
    if (!hasStatus(error, 400) && !hasStatus(error, 413)) throw error;
    if (offers.length === 1)
      return [
        {
          id: offers[0]!.id,
          error: error.status === 413 ? 'too_large' : 'bad_request',
          reason: error.reason,
        },
      ];
    for (const offer of offers) failed.push(...(await send(link, url, [offer], withAllContents)));
    return failed;
  }
  const lacking = new Set(failed.filter(({ error }) => error === 'missing_stub').map(({ id }) => id));
  if (withAllContents || lacking.size === 0) return failed;
  const again = await send(
    link,
    url,
    offers.filter(({ id }) => lacking.has(id)),
    true,
  );
  return [...failed.filter(({ id }) => !lacking.has(id)), ...again];
}
