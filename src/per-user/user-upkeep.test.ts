import { expect, onTestFinished, test, vi } from 'vitest';
import { edit, write } from '../../test/support/memory-database.ts';
import { TestLog } from '../../test/support/scripted-log.ts';
import { perUserSection } from '../config/per-user-settings.ts';
import { replicationDefault } from '../database/replication-default.ts';
import { adminsOnly } from '../database/settings.ts';
import { failure } from '../errors/errors.ts';
import { createLog } from '../runtime/pino-log.ts';
import { systemClock } from '../runtime/system-clock.ts';
import { databaseOf, userOf } from './ownership.ts';
import { UserUpkeep } from './user-upkeep.ts';

const idOf = (user: string) => `org.couchdb.user:${user}`;
const ofAnna = 'userdb-616e6e61';
const anna = { names: ['anna'], roles: ['_admin'] };
const until = (condition: () => boolean) => vi.waitUntil(condition, { timeout: 15_000, interval: 5 });

async function opened(settings: Record<string, string> = {}) {
  const group = new TestLog();
  const { cluster, databases } = await group.openLeader();
  await cluster.createSystemDatabase('_users');
  const after = vi.fn(systemClock.after);
  const newUpkeep = () => {
    const upkeep = new UserUpkeep({
      cluster,
      databases,
      changes: {
        async changeSecurity(database, next) {
          const security = next(database.security());
          if (security !== undefined) await database.setSecurity(security);
        },
      },
      section: () => perUserSection(new Map(Object.entries({ enable: 'true', ...settings })), undefined),
      replicationOf: () => replicationDefault,
      clock: { ...systemClock, after },
      log: createLog('silent', 'n1'),
    });
    onTestFinished(() => upkeep.close());
    return upkeep;
  };
  return { after, cluster, databases, group, newUpkeep, users: databases.get('_users') };
}

test.each(['anna', '김민수', 'أمل', '😀', '\tx', '\ufeffa'])('the database of %j names its user', (user) => {
  expect(userOf('userdb-', databaseOf('userdb-', user))).toBe(user);
});

test.each(['userdb-', 'userdb-6', 'userdb-61x', 'userdb-ff', 'other-61'])('%s is the database of no user', (name) => {
  expect(userOf('userdb-', name)).toBeUndefined();
});

test.each([0, 1, 2])('the next leader finishes the work of one that was lost after %d entries', async (count) => {
  const { databases, group, newUpkeep, users } = await opened();
  await write(users, idOf('anna'), {});
  const { answer, entries } = group;
  const last = entries.length + count;
  group.answer = (entry, rule) => {
    group.leads = entry.index <= last;
    return group.leads ? answer(entry, rule) : { kind: 'rejected', reason: 'not_leader', leader: undefined };
  };
  const first = newUpkeep();
  first.start();
  await until(() => !group.leads);
  await first.close();
  const members = databases.has(ofAnna) ? databases.get(ofAnna).security().members : undefined;
  expect(members).toEqual([undefined, adminsOnly.members, anna][count]);
  Object.assign(group, { answer, leads: true });
  const next = newUpkeep();
  next.start();
  await until(() => !next.isDue('anna'));
  expect(databases.get(ofAnna).security()).toEqual({ admins: anna, members: anna });
});

test('earlier users get their databases once: the next leader looks at none of them, and no timer runs', async () => {
  const { after, databases, newUpkeep, users } = await opened();
  const names = ['x'.repeat(116), ...Array.from({ length: 520 }, (_, n) => `user${n}`)];
  await users.edit([edit('_design/rules', {}), ...names.map((name) => edit(idOf(name), {}))]);
  const first = newUpkeep();
  first.start();
  await until(() => !first.isDue('user519'));
  await first.close();
  expect(databases.count).toBe(521);
  const next = newUpkeep();
  const settle = vi.spyOn(next, 'settle');
  next.start();
  await write(users, idOf('anna'), {});
  await until(() => !next.isDue('anna'));
  expect([settle.mock.calls, after.mock.calls]).toEqual([[['anna']], []]);
});

test('a database that cannot be created holds up no other user, and is tried again', async () => {
  const { after, cluster, databases, newUpkeep, users } = await opened();
  await users.edit([edit(idOf('anna'), {}), edit(idOf('b'), {})]);
  vi.spyOn(cluster, 'createDatabase').mockRejectedValueOnce(failure('insufficient_storage'));
  after.mockImplementation(() => () => undefined);
  const upkeep = newUpkeep();
  upkeep.start();
  await until(() => after.mock.calls.length > 0);
  expect(databases.names()).toEqual(['_users', 'userdb-62']);
  after.mock.calls[0]![1]();
  await until(() => !upkeep.isDue('anna'));
  expect(databases.has(ofAnna)).toBe(true);
});

test('the database of a deleted user stays closed, even if the user was its last member', async () => {
  const { databases, newUpkeep, users } = await opened();
  const upkeep = newUpkeep();
  const revision = await write(users, idOf('anna'), {});
  await upkeep.settle('anna');
  await databases.get(ofAnna).setSecurity({ admins: anna, members: { names: ['anna'], roles: [] } });
  await users.edit([edit(idOf('anna'), {}, revision, true)]);
  await upkeep.settle('anna');
  expect(databases.get(ofAnna).security()).toEqual(adminsOnly);
});

test('with `delete_dbs`, a new user does not get the database of a namesake whose deletion nobody has handled', async () => {
  const { databases, newUpkeep, users } = await opened({ delete_dbs: 'true' });
  const upkeep = newUpkeep();
  const revision = await write(users, idOf('anna'), {});
  await upkeep.settle('anna');
  await users.edit([edit(idOf('anna'), {}, revision, true)]);
  await upkeep.beforeCreation('anna');
  expect(databases.has(ofAnna)).toBe(false);
});

test('with `delete_dbs`, a database that was restored stays when its deleted user comes back', async () => {
  const { cluster, databases, newUpkeep, users } = await opened({ delete_dbs: 'true' });
  const revision = await write(users, idOf('anna'), {});
  await users.edit([edit(idOf('anna'), {}, revision, true), edit(idOf('b'), {})]);
  const upkeep = newUpkeep();
  upkeep.start();
  await until(() => !upkeep.isDue('b'));
  await cluster.createDatabase(ofAnna, replicationDefault);
  await upkeep.beforeCreation('anna');
  expect(databases.has(ofAnna)).toBe(true);
});

test('a user whom an admin took out under an earlier release stays out', async () => {
  const { cluster, databases, newUpkeep, users } = await opened({ member_only: 'true' });
  const revision = await write(users, idOf('anna'), {});
  await write(users, idOf('b'), {});
  await cluster.createDatabase(ofAnna, replicationDefault);
  const body = Buffer.from(JSON.stringify({ rules: 'userdb- false', sequence: users.currentSequence() }));
  await users.replaceLocal({ id: '_local/tercet-per-user', named: undefined, body });
  const upkeep = newUpkeep();
  await upkeep.beforeChange('anna');
  await users.edit([edit(idOf('anna'), { again: true }, revision)]);
  upkeep.start();
  await until(() => !upkeep.isDue('anna'));
  expect([databases.get(ofAnna).security(), databases.has('userdb-62')]).toEqual([adminsOnly, false]);
});
