/** Refuses an offline device's HTTP request unless its user is the one signed in; the router and `_sync` check it. */

import { failure } from '../../../core/errors/errors.ts';
import type { HttpExchange } from '../exchange/exchange.ts';

/**
 * A device names the owner of its replica. The browser's session may have ended or become another person's, and an open database
 * would then take the edits under a wrong name, or another person's list would remove the device's databases. @throws TercetError `unauthorized`
 */
export function requireSignedInAsDeviceUser({ principal }: HttpExchange, user: unknown): void {
  if (user !== undefined && user !== principal.name && principal.by !== 'admin-party')
    throw failure('unauthorized', 'The user of this device is not signed in.');
}
