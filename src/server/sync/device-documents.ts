/** Decides which documents an offline device gets, and how much of their history. `_sync` and the batches of `_news` share it. */

import type { Tenant } from '../../core/runtime/time-slices.ts';
import { TimeLimitedSelector } from '../../core/selectors/time-limited-selector.ts';
import type { SyncedDocument } from '../../core/sync/synced-document.ts';

/** A device that follows the changes knows the earlier history, or asks for it by `ids`. */
export const recentHistoryGenerations = 20;

export type DeviceDocumentFilter = (document: SyncedDocument) => Promise<boolean>;

/** A document comes when one of its sides matches. Deletions always come, so that a new document of that id follows them. */
export async function compileDeviceDocumentFilter(tenant: Tenant, selector: unknown): Promise<DeviceDocumentFilter> {
  const shared = selector === undefined ? undefined : await TimeLimitedSelector.compile(tenant, selector);
  return async ({ id, sides, versions }) => {
    if (id.startsWith('_design/')) return false;
    if (shared === undefined || sides === 0) return true;
    for (const { body, rev } of versions.slice(0, sides)) {
      const prefix = body === '{}' ? '{' : `${body.slice(0, -1)},`;
      if (await shared.matches(prefix + JSON.stringify({ _id: id, _rev: rev }).slice(1))) return true;
    }
    return false;
  };
}
