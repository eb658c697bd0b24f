import { expect, test, vi } from 'vitest';
import { PerUserDatabases, type PerUserDatabasesContext } from './per-user-databases.ts';

function warningsWith(options: Record<string, string>): unknown[] {
  const warn = vi.fn();
  const context = {
    byOption: new Map(Object.entries(options)),
    written: { sections: () => new Map() },
    databases: { has: () => false },
    inbox: { handleRequest: () => {} },
    log: { warn },
  };
  const userDatabases = new PerUserDatabases(context as unknown as PerUserDatabasesContext);
  userDatabases.warnOfUnsafeSettings();
  userDatabases.warnOfUnsafeSettings();
  return warn.mock.calls.map(([, message]) => message);
}

test('a node warns once that the databases of users have no size, also while sign-up is closed', () => {
  expect(warningsWith({ enable: 'true' })).toEqual([expect.stringContaining('--per-user-bytes-max')]);
  expect([warningsWith({ enable: 'true', bytes_max: '1000' }), warningsWith({})]).toEqual([[], []]);
});
