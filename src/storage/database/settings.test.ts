import { expect, it } from 'vitest';
import { decodeDatabaseSettings, encodeDatabaseSettings } from './settings.ts';

const nobody = { names: [], roles: [] };

function stored(security: object) {
  return decodeDatabaseSettings(encodeDatabaseSettings({ ...decodeDatabaseSettings(undefined), security } as never))
    .security;
}

it('restrict a database to the members that an earlier release stored as readers', () => {
  const security = { admins: nobody, members: nobody, readers: { names: ['anna'] } };
  expect(stored(security)).toEqual({ admins: nobody, members: { names: ['anna'], roles: [] } });
});

it('leave out readers beside members that are named', () => {
  const members = { names: [], roles: ['staff'] };
  expect(stored({ admins: nobody, members, readers: { names: ['anna'] } })).toEqual({ admins: nobody, members });
});
