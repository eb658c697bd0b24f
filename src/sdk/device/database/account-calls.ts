/** The calls of a browser device that make, change and delete an account, for open-device.ts. They are rare and need a network. */

import {
  changePassword,
  createAccount,
  deleteAccount,
  type UserAccountHttpTransport,
} from '../../client/people/accounts.ts';
import type { Device } from '../ports/device-types.ts';
import type { DeviceComponents } from './open-device-database.ts';

export function createDeviceAccountCalls(device: Device, { credentials, nodes, sharing }: DeviceComponents) {
  const transport: UserAccountHttpTransport = {
    credentials,
    request: (path, authorization, body) =>
      nodes.json(`/_users${path}`, { authorization, ...(body && { method: 'PUT', body }) }),
  };
  return {
    async signUp(name: string, password: string): Promise<void> {
      await createAccount(transport, name, password);
      await device.signIn(name, password);
    },

    async changePassword(name: string, password: string, newPassword: string): Promise<void> {
      await changePassword(transport, name, { password, newPassword });
      if (name === device.user) await device.signIn(name, newPassword);
    },

    /** @param user who was signed in at the call */
    async deleteAccount(user: string | undefined, name?: string, password?: string): Promise<void> {
      if (name === undefined) await (await sharing()).leaveAll();
      else await deleteAccount(transport, name, password!);
      if ((name ?? user) === device.user) await device.signOut();
    },
  };
}
