import { failure } from '../../errors.ts';
import type { JsonObject } from '../../services/services.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { member } from '../input/json-guard.ts';

/**
 * A device names the owner of its replica. The browser's session may have ended or become another person's, and an open database
 * would then take the edits under a wrong name. @throws TercetError `unauthorized`
 */
export function requireDeviceUser({ principal }: Exchange, told: JsonObject): void {
  const user = member(told, 'user');
  if (user !== undefined && user !== principal.name && principal.by !== 'admin-party')
    throw failure('unauthorized', 'The user of this device is not signed in.');
}
