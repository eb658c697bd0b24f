import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { documentEdit, writeDocument } from '../../../test/support/memory-database.ts';
import { applyEntriesInBatches, openScriptedFollower, ScriptedRaftLog } from '../../../test/support/scripted-log.ts';
import { resolvePerUserConfig } from '../../core/config/per-user-settings.ts';
import { failure } from '../../core/errors/errors.ts';
import { createLogger } from '../../core/runtime/pino-logger.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { defaultReplicationStrategy } from '../../storage/database/replication-default.ts';
import { adminsOnlySecurity } from '../../storage/database/settings.ts';
import { ownerOfPerUserDatabase, perUserDatabaseNameOf } from './ownership.ts';
import { UserDatabaseProvisioner, type UserDatabaseProvisionerContext } from './user-database-provisioner.ts';

const idOf = (user: string) => `org.couchdb.user:${user}`;
const ofAnna = 'userdb-616e6e61';
const anna = { names: ['anna'], roles: ['_admin'] };
const usualReplication: ReturnType<UserDatabaseProvisionerContext['replicationOf']> = {
  choice: defaultReplicationStrategy,
};
const until = (condition: () => boolean) => vi.waitUntil(condition, { timeout: 15_000, interval: 5 });

async function opened(settings: Record<string, string> = {}, replication = usualReplication) {
  const group = new ScriptedRaftLog();
  const { cluster, databases } = await group.openLeader();
  await cluster.createSystemDatabase('_users');
  const after = vi.fn(systemClock.after);
  const newProvisioner = () => {
    const provisioner = new UserDatabaseProvisioner({
      cluster,
      databases,
      changes: {
        async changeSecurity(database, next) {
          const security = next(database.security());
          if (security !== undefined) await database.setSecurity(security);
        },
      },
      section: () => resolvePerUserConfig(new Map(Object.entries({ enable: 'true', ...settings })), undefined),
      replicationOf: () => replication,
      clock: { ...systemClock, after },
      log: createLogger('silent', 'n1'),
    });
    onTestFinished(() => provisioner.close());
    return provisioner;
  };
  return { after, cluster, databases, group, newProvisioner, users: databases.get('_users') };
}

/** @returns a function that gives the log a leader again */
function loseLeaderAfter(group: ScriptedRaftLog, entryCount: number): () => void {
  const { answer, entries } = group;
  const last = entries.length + entryCount;
  group.answer = (entry, rule) => {
    group.leads = entry.index <= last;
    return group.leads ? answer(entry, rule) : { kind: 'rejected', reason: 'not_leader', leader: undefined };
  };
  return () => Object.assign(group, { answer, leads: true });
}

test.each(['anna', '김민수', 'أمل', '😀', '\tx', '\ufeffa'])('the database of %j names its user', (user) => {
  expect(ownerOfPerUserDatabase('userdb-', perUserDatabaseNameOf('userdb-', user))).toBe(user);
});

test.each(['userdb-', 'userdb-6', 'userdb-61x', 'userdb-ff', 'other-61'])('%s is the database of no user', (name) => {
  expect(ownerOfPerUserDatabase('userdb-', name)).toBeUndefined();
});

test.each([0, 1, 2])('the next leader finishes the work of one that was lost after %d entries', async (count) => {
  const { databases, group, newProvisioner, users } = await opened();
  await writeDocument(users, idOf('anna'), {});
  const elect = loseLeaderAfter(group, count);
  const first = newProvisioner();
  first.start();
  await until(() => !group.leads);
  await first.close();
  const members = databases.has(ofAnna) ? databases.get(ofAnna).security().members : undefined;
  expect(members).toEqual([undefined, adminsOnlySecurity.members, anna][count]);
  elect();
  const next = newProvisioner();
  next.start();
  await until(() => !next.isDue('anna'));
  expect(databases.get(ofAnna).security()).toEqual({ admins: anna, members: anna });
});

describe.each([undefined, { votes: 'counter' } as const])("a provider's person, with the `fields` %j,", (fields) => {
  const replication = { choice: { strategy: 'multi-leader' }, fields } as const;

  test.each([0, 1])('gets the database from the next leader, if one was lost after %d entries', async (count) => {
    const { databases, group, newProvisioner } = await opened({ member_only: 'true' }, replication);
    const elect = loseLeaderAfter(group, count);
    await expect(newProvisioner().provisionTokenUser('anna')).rejects.toMatchObject({ code: 'not_leader' });
    elect();
    await newProvisioner().provisionTokenUser('anna');
    // This node had a database of that name before it joined.
    const adopter = await openScriptedFollower();
    await adopter.databases.create(ofAnna);
    await applyEntriesInBatches(adopter, group.entries, [1]);
    for (const replica of [databases.get(ofAnna), adopter.databases.get(ofAnna)])
      expect([replica.security(), replica.fieldRules()]).toEqual([{ ...adminsOnlySecurity, members: anna }, fields]);
  });

  test('stays out of a database that an admin has closed', async () => {
    const { databases, newProvisioner } = await opened({}, replication);
    await newProvisioner().provisionTokenUser('anna');
    await databases.get(ofAnna).setSecurity(adminsOnlySecurity);
    await newProvisioner().provisionTokenUser('anna');
    expect(databases.get(ofAnna).security()).toEqual(adminsOnlySecurity);
  });

  test('stays out of a database that an admin has closed right after its creation', async () => {
    const { cluster, databases, newProvisioner } = await opened({}, replication);
    const create = cluster.createDatabase.bind(cluster);
    vi.spyOn(cluster, 'createDatabase').mockImplementation(async (...creation) => {
      await create(...creation);
      await databases.get(ofAnna).setSecurity(adminsOnlySecurity);
    });
    await newProvisioner().provisionTokenUser('anna');
    expect(databases.get(ofAnna).security()).toEqual(adminsOnlySecurity);
  });
});

test('earlier users get their databases once: the next leader looks at none of them, and no timer runs', async () => {
  const { after, databases, newProvisioner, users } = await opened();
  const names = ['x'.repeat(116), ...Array.from({ length: 520 }, (_, n) => `user${n}`)];
  await users.edit([documentEdit('_design/rules', {}), ...names.map((name) => documentEdit(idOf(name), {}))]);
  const first = newProvisioner();
  first.start();
  await until(() => !first.isDue('user519'));
  await first.close();
  expect(databases.count).toBe(521);
  const next = newProvisioner();
  const provision = vi.spyOn(next, 'provision');
  next.start();
  await writeDocument(users, idOf('anna'), {});
  await until(() => !next.isDue('anna'));
  expect([provision.mock.calls, after.mock.calls]).toEqual([[['anna']], []]);
});

test('a database that cannot be created holds up no other user, and is tried again', async () => {
  const { after, cluster, databases, newProvisioner, users } = await opened();
  await users.edit([documentEdit(idOf('anna'), {}), documentEdit(idOf('b'), {})]);
  vi.spyOn(cluster, 'createDatabase').mockRejectedValueOnce(failure('insufficient_storage'));
  after.mockImplementation(() => () => undefined);
  const provisioner = newProvisioner();
  provisioner.start();
  await until(() => after.mock.calls.length > 0);
  expect(databases.names()).toEqual(['_users', 'userdb-62']);
  after.mock.calls[0]![1]();
  await until(() => !provisioner.isDue('anna'));
  expect(databases.has(ofAnna)).toBe(true);
});

test('the database of a deleted user stays closed, even if the user was its last member', async () => {
  const { databases, newProvisioner, users } = await opened();
  const provisioner = newProvisioner();
  const revision = await writeDocument(users, idOf('anna'), {});
  await provisioner.provision('anna');
  await databases.get(ofAnna).setSecurity({ admins: anna, members: { names: ['anna'], roles: [] } });
  await users.edit([documentEdit(idOf('anna'), {}, revision, true)]);
  await provisioner.provision('anna');
  expect(databases.get(ofAnna).security()).toEqual(adminsOnlySecurity);
});

test('with `delete_dbs`, a new user does not get the database of a namesake whose deletion nobody has handled', async () => {
  const { databases, newProvisioner, users } = await opened({ delete_dbs: 'true' });
  const provisioner = newProvisioner();
  const revision = await writeDocument(users, idOf('anna'), {});
  await provisioner.provision('anna');
  await users.edit([documentEdit(idOf('anna'), {}, revision, true)]);
  await provisioner.beforeCreation('anna');
  expect(databases.has(ofAnna)).toBe(false);
});

test('with `delete_dbs`, a database that was restored stays when its deleted user comes back', async () => {
  const { cluster, databases, newProvisioner, users } = await opened({ delete_dbs: 'true' });
  const revision = await writeDocument(users, idOf('anna'), {});
  await users.edit([documentEdit(idOf('anna'), {}, revision, true), documentEdit(idOf('b'), {})]);
  const provisioner = newProvisioner();
  provisioner.start();
  await until(() => !provisioner.isDue('b'));
  await cluster.createDatabase(ofAnna, defaultReplicationStrategy);
  await provisioner.beforeCreation('anna');
  expect(databases.has(ofAnna)).toBe(true);
});

test('a user whom an admin took out under an earlier release stays out', async () => {
  const { cluster, databases, newProvisioner, users } = await opened({ member_only: 'true' });
  const revision = await writeDocument(users, idOf('anna'), {});
  await writeDocument(users, idOf('b'), {});
  await cluster.createDatabase(ofAnna, defaultReplicationStrategy);
  const body = Buffer.from(JSON.stringify({ rules: 'userdb- false', sequence: users.currentSequence() }));
  await users.replaceLocal({ id: '_local/tercet-per-user', named: undefined, body });
  const provisioner = newProvisioner();
  await provisioner.beforeChange('anna');
  await users.edit([documentEdit(idOf('anna'), { again: true }, revision)]);
  provisioner.start();
  await until(() => !provisioner.isDue('anna'));
  expect([databases.get(ofAnna).security(), databases.has('userdb-62')]).toEqual([adminsOnlySecurity, false]);
});
