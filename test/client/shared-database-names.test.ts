/** The client cannot import the node's code, so each has the form of these names. */

import { expect, it } from 'vitest';
import {
  parseSharedDatabaseName,
  sharedDatabaseCreatorHashOf,
} from '../../src/sdk/client/people/shared-database-names.ts';
import { databaseCreatorNameHashOf, splitSharedDatabaseName } from '../../src/server/sharing/shared-database-names.ts';

it('reads the name of a shared database as a node does', () => {
  const hash = sharedDatabaseCreatorHashOf('änna');
  expect(hash).toBe(databaseCreatorNameHashOf('änna'));
  for (const template of ['', 'list', 'a-b_9', '9a', 'List', 'a'.repeat(32), 'a'.repeat(33)])
    for (const creator of [hash, hash.slice(1), 'g'.repeat(32)])
      for (const id of ['', 'main', '9-_', 'a.b', hash, 'a'.repeat(64), 'a'.repeat(65)]) {
        const name = `${template}-${creator}-${id}`;
        const parts = splitSharedDatabaseName(name);
        expect(parseSharedDatabaseName(name), name).toEqual(
          parts && { template: parts.template, creator: parts.creatorHash },
        );
      }
});
