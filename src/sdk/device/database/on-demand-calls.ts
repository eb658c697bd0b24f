/** The calls of a device's database whose code comes on demand. device-database.ts passes each one on by its name. */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { refuseMisplacedOptions } from '../../client/input/options.ts';
import { dismissRefusedEdit } from '../core/push-offers.ts';
import { retryRefusedEdit } from '../core/retry-refused.ts';
import type { DeviceDatabase } from '../ports/device-types.ts';
import { importPouchDbRevisions } from './foreign-revisions.ts';
import { checkRefusedEditArgument } from './input-checks.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';
import type { DatabaseSharingCalls } from './sharing.ts';
import { fetchWritePermission } from './write-permission.ts';

export type OnDemandDatabaseCalls<Body extends object> = Pick<
  DeviceDatabase<Body>,
  'adopt' | 'dismiss' | 'mayWrite' | 'retry' | keyof DatabaseSharingCalls
>;

export async function runOnDemandDatabaseCall(
  database: OpenedDeviceDatabase<unknown>,
  store: ReturnType<OpenedDeviceDatabase<unknown>['writer']>,
  name: string,
  given: readonly unknown[],
): Promise<unknown> {
  const own: Omit<OnDemandDatabaseCalls<object>, keyof DatabaseSharingCalls> = {
    mayWrite: (document) => fetchWritePermission(database.link, document),
    async adopt(revisions, options) {
      refuseMisplacedOptions(options, 'unsent');
      await store((replica) => importPouchDbRevisions(replica, revisions, options?.unsent ?? true));
    },
    async dismiss(refused) {
      const { id, rev } = checkRefusedEditArgument(refused);
      await store((replica) => replica.changeEntry(id, (entry) => ({ entry: dismissRefusedEdit(entry, rev) })));
    },
    async retry(refused) {
      const { id, rev } = checkRefusedEditArgument(refused);
      await store((replica) =>
        replica.changeEntry(id, (entry, context) => ({ entry: retryRefusedEdit(entry, rev as RevisionId, context) })),
      );
    },
  };
  // Sharing asks the nodes for the person's list, so it starts only for its own calls.
  const calls = name in own ? own : (await database.sharing()).callsOf(database);
  return Reflect.apply(calls[name as never], undefined, given);
}
