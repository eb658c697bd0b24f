/** Starts the cluster of a run, and makes its people and databases as the manual says. */

import { sha256HexOfText } from '../../src/server/sharing/shared-database-names.ts';
import type { DatabaseLayout, Layout } from './layout.ts';
import { Operator } from './operator.ts';
import { credentialsOf, type Person, people, type World } from './world.ts';

/** The first sentence refuses a merge of two good edits. The second one refuses a restore that is judged as the admin's writes. */
const validation = `function (doc, old, user) {
  if (doc.a + doc.b > 1) throw { forbidden: 'Only one of a and b may be set.' };
  if (user.roles.indexOf('_admin') >= 0 && !doc.imported) throw { forbidden: 'Admins only import.' };
}`;

export async function setUp(world: World, { databases }: Layout): Promise<void> {
  const { cluster } = world;
  await Promise.all(cluster.members.map((host) => cluster.start(host)));
  await Operator.of(world).untilWell();
  await Promise.all(people.map((person) => createAccount(world, person)));
  for (const [place, database] of databases.entries()) {
    const name = await (database.isShared ? createShared : createPlain)(world, `db${place + 1}`, database);
    world.addDatabase(name, database);
    world.say(`${name} is ${JSON.stringify(database)}`);
  }
  await Operator.of(world).untilCalm();
}

export async function createAccount(world: World, person: Person): Promise<void> {
  const account = { ...credentialsOf(person), type: 'user', roles: [] };
  await world.insist('admin', `PUT /_users/org.couchdb.user:${person}`, account, 409);
}

async function createPlain(world: World, name: string, layout: DatabaseLayout): Promise<string> {
  await world.insist('admin', `PUT /${name}`, { replication: layout.replication });
  await world.insist('admin', `PUT /${name}/_security`, { members: { names: ['anna', 'ben'] } });
  if (layout.hasValidation)
    await world.insist('admin', `PUT /${name}/_design/rules`, { validate_doc_update: validation });
  return name;
}

export async function createShared(world: World, template: string, layout: DatabaseLayout): Promise<string> {
  const { hasValidation, quotaBytes, replication } = layout;
  const name = `${template}-${sha256HexOfText('anna').slice(0, 32)}-main`;
  const design = {
    replication,
    bytes_max: quotaBytes,
    ...(hasValidation && { validate_doc_update: validation }),
  };
  await world.insist('admin', 'PUT /_templates', undefined, 412);
  await world.insist('admin', `PUT /_templates/_design/${template}`, design);
  await world.insist('anna', `PUT /${name}`);
  const secret = 'b'.repeat(32);
  await world.insist('anna', `PUT /${name}/_invitations/${sha256HexOfText(secret)}`, {
    right: 'write',
    days: 1,
    uses: 1,
  });
  await world.insist('ben', `POST /${name}/_join`, { secret });
  return name;
}
