/**
 * The local replica of one database and one user in the browser. The device's reads, writes and sync all go through it.
 * Each tab has all entries in memory, and reads the writes of other tabs in the transaction of its own write, so no
 * change is decided on old data.
 */

import { FieldWriteIdAllocator } from '../../../core/document/merge/edit-field-versions.ts';
import type { TextMergeFunctions } from '../../../core/document/text/text-merge-rule.ts';
import { randomHex } from '../../client/ids/random-ids.ts';
import { portableDigest128 } from '../../client/ids/sha256.ts';
import type { TextRuleSource } from '../core/document-context.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  flagAsUnseenByRefill,
  hasUnsentOrRefusedEdits,
} from '../core/document-entry.ts';
import { applyDraftSaveToDeviceEntry, type DraftSave } from '../core/draft-saves.ts';
import { OwnRevisions } from '../core/own-revisions.ts';
import {
  type DevicePageWriteWithEntries,
  type DeviceReplicaChange,
  DeviceReplicaPageIndex,
  type DeviceStoragePage,
  type DeviceSyncMetadata,
} from '../core/pages.ts';
import { mergeDeviceDocumentEntries } from '../core/pulled-documents.ts';
import { applySaveCall, type SaveCall, SaveMemory } from '../core/repeated-saves.ts';
import { SimpleEventEmitter } from '../ports/change-emitter.ts';
import { providedTextRule } from '../ports/provided-text-rule.ts';
import {
  type DevicePageScanOptions,
  type DeviceStorage,
  StorageFullError,
  type StorageLostError,
} from '../ports/storage.ts';
import { DeviceAttachmentStore } from './attachment-store.ts';

export interface DeviceReplicaOptions {
  readonly storage: DeviceStorage;
  readonly user: string | undefined;
  readonly database: string;
  readonly tab: string;
  readonly resolver?: DeviceSyncMetadata['rule'];
  readonly upgradedBodyOf?: DeviceWriteContext['upgradedBodyOf'];
  readonly movedFieldsOf?: DeviceWriteContext['movedFieldsOf'];
  readonly isOutOfTouch?: () => boolean;
  readonly author?: () => string | undefined;
  readonly onFault: (error: unknown) => void;
  /** Tells the other tabs. */
  readonly onWritten: (space: string) => void;
}

type Decide = (pages: DeviceReplicaPageIndex, context: DeviceWriteContext) => DeviceReplicaChange | undefined;

/** So many pages are parsed in a few milliseconds. */
const limit = 8;

/** Writes and pulls wait so long for one download of Yjs. On a bad line it may neither end nor fail. */
const textRuleWaitMsMax = 5_000;

/** Yjs is large, so a page loads it only for texts. */
export const loadTextMergeRule = () => import('../../../core/document/text/text-merge-rule.ts');

/** Listeners get the ids that have changed. */
export class DeviceReplica extends SimpleEventEmitter<readonly string[]> {
  readonly options: DeviceReplicaOptions;
  readonly space: string;
  readonly files: DeviceAttachmentStore;
  pages = new DeviceReplicaPageIndex();
  /** Whether the last write found the storage full. */
  isFull = false;
  /** Whether a node has told of rules of fields in its last answer, even if they are not stored. Undefined before the first answer. */
  hasFieldsAtNode: boolean | undefined;
  /** Whether a pull has had the chance to make the edits again that lack the stored rules. */
  hasAppliedRules = false;
  /** Stores what has to precede a write, if anything. It must not change the replica. */
  beforeWrite: (() => Promise<void> | undefined) | undefined;
  /** The failure of the last step, if that found the storage lost. */
  lost: StorageLostError | undefined;
  #lastChange: Promise<unknown> = Promise.resolve();
  #nextCatchUp: Promise<void> | undefined;
  readonly #runs = new FieldWriteIdAllocator(randomHex(16));
  readonly #ownRevisions = new OwnRevisions();
  #saves = new SaveMemory();
  #loadedTextRule: TextMergeFunctions | undefined;
  /** Whether the present change has met a shared text before Yjs was loaded. */
  #missedTextRule = false;
  /** The wait for a download of Yjs that has not ended. */
  #textRuleWait: Promise<void> | undefined;
  #changed: string[] = [];
  /** Edits that only the memory has, because the browser has deleted the storage. */
  #rescued: readonly DeviceDocumentEntry[] = [];

  constructor(options: DeviceReplicaOptions) {
    super();
    this.options = options;
    this.space = JSON.stringify([options.user, options.database]);
    this.files = new DeviceAttachmentStore(
      options.storage,
      this.space,
      () => this.pending(),
      (error) => {
        this.lost = error;
        this.notify([]);
      },
    );
  }

  pending(): DeviceDocumentEntry[] {
    return [...this.pages.pending.values()];
  }

  /** Reads what other tabs have written. Calls that are queued together share one read. */
  catchUp(): Promise<void> {
    this.#nextCatchUp ??= this.#lastChange.then(() => {
      this.#nextCatchUp = undefined;
      return this.change(() => undefined, 'read');
    });
    return this.#nextCatchUp;
  }

  /** `decide` may run more than once. Its last run counts. */
  change(decide: Decide, access: DevicePageScanOptions['access'] = 'durable'): Promise<void> {
    const changing = this.#lastChange.then(async () => {
      try {
        await this.files.evictIfFull(() => this.#change(decide, access));
        this.lost = undefined;
      } catch (error) {
        this.isFull ||= error instanceof StorageFullError;
        throw error;
      } finally {
        this.notify(this.#changed.splice(0));
      }
    });
    this.#lastChange = Promise.allSettled([changing]).then(() => undefined);
    return changing;
  }

  /** Changes one entry, and gives the result of `decide`. */
  async changeEntry<Result extends { readonly entry: DeviceDocumentEntry }>(
    id: string,
    decide: (entry: DeviceDocumentEntry, context: DeviceWriteContext) => Result,
  ): Promise<Result> {
    let result!: Result;
    await this.change((pages, context) => {
      result = decide(pages.entry(id), context);
      return { entries: [pages.facts.refillsFrom ? flagAsUnseenByRefill(result.entry) : result.entry] };
    });
    return result;
  }

  /** A save merges fields also where the database has no rule. */
  async save(
    saving: DraftSave | SaveCall,
    check?: (before: DeviceDocumentEntry, version: DeviceDocumentVersion | undefined) => void,
  ): Promise<ReturnType<typeof applyDraftSaveToDeviceEntry>> {
    const { id } = saving;
    const { remembered, ...saved } = await this.changeEntry(id, (entry, context) => {
      const result =
        'reader' in saving
          ? applySaveCall(entry, saving, this.#saves, context)
          : { ...applyDraftSaveToDeviceEntry(entry, saving, context), remembered: undefined };
      check?.(entry, result.version);
      return result;
    });
    // The next change waits for the storage before it decides, so it finds this.
    if (remembered && 'reader' in saving) this.#saves.remember(saving, remembered);
    return saved;
  }

  /** Stores the saves of one draft in one step, and writes nothing if the replica has them all. */
  saveAll(saves: readonly DraftSave[]): Promise<void> {
    return this.change((pages) => {
      const before = pages.entry(saves[0]!.id);
      const after = saves.reduce(
        (entry, saving) => applyDraftSaveToDeviceEntry(entry, saving, this.writeContext()).entry,
        before,
      );
      return after === before ? undefined : { entries: [after] };
    });
  }

  /** Loads Yjs if the rule needs it. While that fails or stalls, edits are stored as plain texts, and the nodes merge them. */
  async loadRule(ofDatabase = this.pages.facts.rule): Promise<void> {
    const { resolver = ofDatabase } = this.options;
    if (resolver === 'text') await this.#loadTextRule();
  }

  get #textRule(): TextMergeFunctions | undefined {
    return this.#loadedTextRule ?? providedTextRule.functions;
  }

  async #loadTextRule(): Promise<void> {
    if (this.#textRule) return;
    this.#textRuleWait ??= new Promise((resolve) => {
      const timer = setTimeout(resolve, textRuleWaitMsMax);
      void loadTextMergeRule()
        .then(({ textMergeFunctions }) => {
          this.#loadedTextRule = textMergeFunctions;
        }, this.options.onFault)
        .finally(() => {
          clearTimeout(timer);
          this.#textRuleWait = undefined;
          resolve();
        });
    });
    await this.#textRuleWait;
  }

  /** @param told by a node, if the replica has not stored it yet */
  writeContext(told: Partial<DeviceSyncMetadata> = this.pages.facts): DeviceWriteContext & TextRuleSource {
    const { clockOffsetMs = 0, comparison, fields, isTimed, takesKeys } = told;
    const { author, isOutOfTouch, movedFieldsOf, resolver = told.rule, tab, upgradedBodyOf, user } = this.options;
    const rule = resolver === 'text' ? this.#textRule : resolver;
    return {
      digest: portableDigest128,
      rule,
      lacksTextRule: resolver === 'text' && !rule,
      requestTextRule: () => {
        this.#missedTextRule = !this.#textRule;
        return this.#textRule;
      },
      rules: fields,
      isOutOfTouch: isOutOfTouch?.(),
      wasCompared: Boolean(comparison),
      timeOf: ({ isOwn, madeMs, ms }) => madeMs ?? (isOwn ? ms && ms + clockOffsetMs : undefined),
      deleted: this.pages.deleted,
      upgradedBodyOf,
      movedFieldsOf,
      user: user ?? (author?.() || undefined),
      ms: Date.now(),
      writer: randomHex(8),
      tab,
      runs: this.#runs,
      ownRevisions: this.#ownRevisions,
      isTimed,
      takesKeys,
    };
  }

  async #change(decide: Decide, access: DevicePageScanOptions['access']): Promise<void> {
    if (access !== 'read') await this.loadRule();
    this.#missedTextRule = false;
    await this.#attemptUntilCurrent((pages, context) => {
      const change = decide(pages, context);
      return this.#missedTextRule ? undefined : change;
    }, access);
    // Only the change itself can tell that it concerns a shared text. It is decided again after the wait for Yjs.
    if (this.#missedTextRule) {
      await this.#loadTextRule();
      await this.#attemptUntilCurrent(decide, access);
    }
    // A tab that does not sync would ask for Yjs only at its first write, when the network may be gone.
    if (access === 'read') void this.loadRule();
  }

  async #attemptUntilCurrent(decide: Decide, access: DevicePageScanOptions['access']): Promise<void> {
    const rescue: Decide = (pages) => ({
      entries: this.#rescued.map((entry) => mergeDeviceDocumentEntries(pages.entry(entry.id), entry)),
    });
    do {
      while (this.#rescued.length > 0) if (await this.#attempt(rescue, 'durable')) this.#rescued = [];
    } while (!(await this.#attempt(decide, access)));
  }

  /** False when there are more pages to read first. */
  async #attempt(decide: Decide, access: DevicePageScanOptions['access']): Promise<boolean> {
    if (access !== 'read' && this.beforeWrite) await this.beforeWrite();
    const { space } = this;
    let isCurrent = false;
    let rewrite: DevicePageWriteWithEntries | undefined;
    await this.options.storage.pages({ space, from: this.pages.last?.number ?? 0, limit, access }, (found) => {
      isCurrent = this.#read(found);
      const change = isCurrent ? decide(this.pages, this.writeContext()) : undefined;
      rewrite = change && this.pages.plan(change, randomHex(8));
      return rewrite && { added: rewrite.added.map(([page]) => page), removed: rewrite.removed };
    });
    if (rewrite === undefined) return isCurrent;
    for (const [page, entries] of rewrite.added) {
      if (page.epoch !== this.pages.last?.epoch) this.#forget();
      this.#changed.push(...this.pages.apply(page, entries));
    }
    this.isFull = false;
    this.options.onWritten(space);
    return true;
  }

  /** The last page is only ever replaced by a later one, so the storage was lost if it has none of them. */
  #read(found: readonly DeviceStoragePage[]): boolean {
    const { last } = this.pages;
    if (last && found[0]?.epoch !== last.epoch) {
      if (found.length === 0) this.#rescued = this.pending().filter(hasUnsentOrRefusedEdits);
      this.#forget();
      return false;
    }
    for (const page of found) if (page.number > (last?.number ?? 0)) this.#changed.push(...this.pages.apply(page));
    return found.length < limit;
  }

  #forget(): void {
    this.#changed = [...this.#changed, ...this.pages.entries.keys()];
    this.pages = new DeviceReplicaPageIndex();
    this.#saves = new SaveMemory();
  }
}
