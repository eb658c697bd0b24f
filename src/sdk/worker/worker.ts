/**
 * The entry `tercet/worker`: a program on a server follows the changes of all databases of a template.
 *
 * 1. A stored position is never ahead of the changes that the loop has finished. So any worker of that name may go on from it.
 * 2. While the loop runs, each change of a database is followed by a read at a replica that has the change (template-reader.ts).
 */

import type { TercetClient } from '../client/client.ts';
import { invalidCallError } from '../client/client-errors.ts';
import { isDesignDocumentId } from '../client/documents/document-lists.ts';
import { applyUpgrade } from '../client/documents/document-upgrader.ts';
import { declaredUpgradeOf } from '../client/documents/upgrade-function.ts';
import { checkCallOptions } from '../client/input/options.ts';
import { executorOfClient } from '../client/requests/client-call-executor.ts';
import { onAbort } from '../client/requests/waiting.ts';
import type { Call, Change, ClientDatabaseOptions } from '../client/types/client-types.ts';
import { TemplateReader } from './template-reader.ts';
import { WorkerPositions } from './worker-positions.ts';

export interface FollowTemplateOptions extends Call {
  /** The name under which the cluster keeps the worker's positions: up to 64 letters, digits, `_`, `-` and `.`. */
  readonly checkpoint: string;
}

export interface TemplateChange<Body> extends Omit<Change<Body>, 'doc'> {
  /** The name of the database that has the document. */
  readonly database: string;
}

/**
 * Gives the latest change of each document in all databases of a template at least once, and waits for more. A change counts as
 * done when the loop asks for the next one. The call waits for the end of an outage, and tells `onFault` of it. For server admins.
 * @throws RequestError 401 or 403 without the rights of a server admin, 404 if the template is missing at the start
 * @example for await (const { database, id } of followTemplate(tercet, 'board', { checkpoint: 'notify' })) await notify(database, id);
 */
export async function* followTemplate<Body extends object = Record<string, unknown>>(
  tercet: TercetClient,
  template: string,
  options: FollowTemplateOptions & Pick<ClientDatabaseOptions<Body>, 'upgrade'>,
): AsyncIterable<TemplateChange<Body>> {
  const calls = executorOfClient.get(tercet);
  if (calls === undefined) throw new TypeError('followTemplate needs a client that `connect` has made.');
  checkCallOptions(options, 'checkpoint');
  if (typeof template !== 'string' || template === '')
    throw invalidCallError('followTemplate needs the name of a template.');
  if (typeof options?.checkpoint !== 'string' || !/^[\w.-]{1,64}$/.test(options.checkpoint))
    throw invalidCallError('checkpoint must name the worker, with up to 64 letters, digits, _, - and dots.');
  const { deadlineMs, signal } = options;
  const end = new AbortController();
  const stopListening = onAbort(signal, () => end.abort());
  try {
    const positions = new WorkerPositions(calls, template, options);
    const reader = new TemplateReader<Body>(calls, template, await positions.load(), {
      deadlineMs,
      signal: end.signal,
    });
    while (!signal?.aborted) {
      const { database, finish, row } = await reader.next();
      if (row !== undefined && !isDesignDocumentId(row.id)) {
        const { doc, ...change } = row;
        yield {
          ...change,
          database,
          document: row.deleted
            ? undefined
            : applyUpgrade(doc, options.upgrade ?? declaredUpgradeOf(calls.options.app, database)),
        };
      }
      await positions.store(database, finish());
    }
  } catch (error) {
    if (!signal?.aborted) throw error;
  } finally {
    stopListening();
    end.abort();
  }
}
