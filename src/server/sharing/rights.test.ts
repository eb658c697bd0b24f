/** Random requests of four people and a server admin change a `_security`, and a plain table beside it. Both must agree. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { limits } from '../../core/config/config.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { type GrantableRight, grantableRights, type SharingPrincipal } from '../../replication/services/sharing.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import {
  decodeDatabaseSettings,
  defaultDatabaseSettings,
  encodeDatabaseSettings,
} from '../../storage/database/settings.ts';
import { effectiveDatabaseRight, isPublicDatabase, listGrantedRights } from '../access/database-security.ts';
import {
  addSharingInvitation,
  changeSharedDatabaseMemberRight,
  initialSharedDatabaseSecurity,
  listAllInvitations,
  listOpenDbInvitations,
  redeemSharingInvitation,
  removeDeletedUserFromSharing,
  withdrawSharingInvitation,
} from './rights.ts';
import { changeSharedDatabaseTitle, sharedDatabaseTitleOf } from './titles.ts';

const people = ['anna', 'ben', 'auth:7f3a|x', '__proto__'];
const personOf = (name: string): SharingPrincipal => ({ name, roles: [], isAdmin: name === 'root' });
const rank = { none: 0, read: 1, write: 2, manage: 3 };
const invitationOf = (id: string, right: GrantableRight, uses: number, endMs: number) => ({
  id,
  right,
  uses,
  expires: new Date(endMs).toISOString(),
});

const [by, name] = [fc.constantFrom(...people, 'anna', 'root'), fc.constantFrom(...people)];
const [id, right] = [fc.constantFrom('a', 'b', 'c'), fc.constantFrom(...grantableRights)];
const kind = <Kind extends string>(word: Kind) => fc.constant(word);
const anyStep = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({
      kind: kind('invite'),
      by,
      id,
      right,
      uses: fc.integer({ min: 1, max: 3 }),
      lifeMs: fc.integer({ min: 1, max: 12 }),
    }),
  },
  { weight: 5, arbitrary: fc.record({ kind: kind('join'), by: name, id }) },
  {
    weight: 5,
    arbitrary: fc.record({ kind: kind('set'), by, name, right: fc.constantFrom(...grantableRights, 'none' as const) }),
  },
  { weight: 1, arbitrary: fc.record({ kind: kind('withdraw'), by, id }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: kind('title'),
      by,
      title: fc.constantFrom('', 'Trip', '제주'),
      isInitial: fc.boolean(),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: kind('depart'), name }) },
);
type Step = typeof anyStep extends fc.Arbitrary<infer Value> ? Value : never;
type Outcome = 'done' | 'deleted' | number;

class Model {
  readonly rights = new Map<string, GrantableRight>([['anna', 'manage']]);
  readonly invitations = new Map<string, { right: GrantableRight; uses: number; endMs: number }>();
  /** Undefined until somebody chooses one. */
  title: string | undefined;
  /** The ids of all invitations, also of ended ones. */
  readonly #issued = new Set<string>();
  /** Those who may write, the earliest first. */
  readonly #writers = new Set(['anna']);

  step(step: Step, nowMs: number): Outcome {
    for (const [id, { endMs }] of this.invitations) if (endMs <= nowMs) this.invitations.delete(id);
    if (step.kind === 'depart') return this.#depart(step.name);
    if (step.kind === 'join') return this.#join(step.by, step.id);
    const manages = step.by === 'root' || this.rights.get(step.by) === 'manage';
    if (step.kind === 'set') return this.#change(step, manages);
    if (!manages) return 403;
    if (step.kind === 'title') this.title = step.isInitial ? (this.title ?? step.title) : step.title;
    else if (step.kind === 'withdraw') this.invitations.delete(step.id);
    else if (!this.#issued.has(step.id)) {
      this.#issued.add(step.id);
      this.invitations.set(step.id, { ...step, endMs: nowMs + step.lifeMs });
    }
    return 'done';
  }

  #join(name: string, id: string): Outcome {
    const [had, invitation] = [this.rights.get(name), this.invitations.get(id)];
    if (invitation === undefined) return had === undefined ? 403 : 'done';
    if (rank[had ?? 'none'] >= rank[invitation.right]) return 'done';
    this.#set(name, invitation.right);
    if (--invitation.uses === 0) this.invitations.delete(id);
    return 'done';
  }

  #change({ by, name, right }: Extract<Step, { kind: 'set' }>, manages: boolean): Outcome {
    const had = this.rights.get(name) ?? 'none';
    if (!manages && (by !== name || rank[right] > rank[had])) return 403;
    for (const [id, invitation] of had === right && by !== name ? this.invitations : [])
      if (rank[invitation.right] > rank[right]) this.invitations.delete(id);
    if (had === right) return 'done';
    if (by !== 'root' && had === 'none') return 404;
    if (by !== 'root' && had === 'manage' && this.#managers() === 1) return 409;
    this.#set(name, right);
    if (rank[right] < rank[had] && (by !== name || had === 'manage')) this.invitations.clear();
    return 'done';
  }

  #depart(name: string): Outcome {
    const had = this.rights.get(name);
    if (had === undefined) return 'done';
    this.#set(name, 'none');
    if (this.rights.size === 0) return 'deleted';
    if (had !== 'manage') return 'done';
    this.invitations.clear();
    const [earliest] = this.#writers;
    if (this.#managers() === 0 && earliest !== undefined) this.#set(earliest, 'manage');
    return 'done';
  }

  #managers(): number {
    return [...this.rights.values()].filter((right) => right === 'manage').length;
  }

  #set(name: string, right: GrantableRight | 'none'): void {
    if (right === 'none') this.rights.delete(name);
    else this.rights.set(name, right);
    if (rank[right] >= rank.write) this.#writers.add(name);
    else this.#writers.delete(name);
  }
}

function next(security: SecurityObject, step: Step, nowMs: number): SecurityObject | undefined {
  switch (step.kind) {
    case 'invite':
      return addSharingInvitation(
        security,
        personOf(step.by),
        invitationOf(step.id, step.right, step.uses, nowMs + step.lifeMs),
        nowMs,
      );
    case 'withdraw':
      return withdrawSharingInvitation(security, personOf(step.by), step.id);
    case 'join':
      return redeemSharingInvitation(security, personOf(step.by), step.id, nowMs);
    case 'set':
      return changeSharedDatabaseMemberRight(security, personOf(step.by), step);
    case 'title':
      return changeSharedDatabaseTitle(security, personOf(step.by), step);
    case 'depart':
      return removeDeletedUserFromSharing(security, step.name);
  }
}

const stored = (security: SecurityObject) =>
  decodeDatabaseSettings(encodeDatabaseSettings({ ...defaultDatabaseSettings, security })).security;

test('any requests give the answers, rights, invitations and title of the model, and never a public database', async () => {
  const seen = new Set<string>();
  const property = fc.property(fc.array(anyStep, { maxLength: 40, size: 'max' }), (steps) => {
    const model = new Model();
    let security = initialSharedDatabaseSecurity('anna');
    for (const [nowMs, step] of steps.entries()) {
      let outcome: Outcome = 'done';
      try {
        const after = next(security, step, nowMs);
        if (after === undefined) outcome = 'deleted';
        else security = stored(after);
      } catch (error) {
        if (!(error instanceof TercetError)) throw error;
        outcome = error.status;
      }
      expect(outcome).toBe(model.step(step, nowMs));
      seen.add(`${step.kind} ${outcome}`);
      if (outcome === 'deleted') return;
      expect({
        isPublic: isPublicDatabase(security),
        listed: listGrantedRights(security, 'names'),
        atTheGate: people.map((each) => effectiveDatabaseRight(personOf(each), security)),
        invitations: listOpenDbInvitations(security, nowMs),
        title: sharedDatabaseTitleOf(security),
      }).toEqual({
        title: model.title || undefined,
        isPublic: false,
        listed: model.rights,
        atTheGate: people.map((each) => model.rights.get(each) ?? 'none'),
        invitations: [...model.invitations].map(([id, { endMs, right, uses }]) => invitationOf(id, right, uses, endMs)),
      });
    }
  });
  await fc.assert(property, { numRuns: 600 });
  expect([...seen]).toEqual(
    expect.arrayContaining(['set 403', 'set 404', 'set 409', 'join 403', 'invite 403', 'title 403', 'depart deleted']),
  );
});

const [anna, root] = [personOf('anna'), personOf('root')];

test('takes people and invitations up to their limits, and names the limit beyond', () => {
  let security = initialSharedDatabaseSecurity('anna');
  for (let count = 0; count < limits.sharedInvitationsMax; count++)
    security = addSharingInvitation(security, anna, invitationOf(`${count}`, 'write', limits.sharedPeopleMax, 1), 0);
  const further = invitationOf('further', 'read', 1, 2);
  expect(() => addSharingInvitation(security, anna, further, 0)).toThrow('sharedInvitationsMax');
  expect(listOpenDbInvitations(addSharingInvitation(security, anna, further, 1), 1)).toEqual([further]);
  expect(() => redeemSharingInvitation(security, personOf('é'.repeat(129)), '0', 0)).toThrow('sharedNameBytesMax');
  expect(() => redeemSharingInvitation(security, personOf('..'), '0', 0)).toThrow('under the name');
  for (let count = 1; count < limits.sharedPeopleMax; count++)
    security = redeemSharingInvitation(security, personOf(`${count}`), '0', 0);
  expect(() => redeemSharingInvitation(security, personOf('late'), '0', 0)).toThrow('sharedPeopleMax');
  expect(() => changeSharedDatabaseMemberRight(security, root, { name: 'late', right: 'read' })).toThrow(
    'sharedPeopleMax',
  );
  expect(
    effectiveDatabaseRight(
      personOf('1'),
      changeSharedDatabaseMemberRight(security, anna, { name: '1', right: 'read' }),
    ),
  ).toBe('read');
});

test('remembers the invitations that ended last, and they take no place of open ones', () => {
  const numbered = (count: number) => invitationOf(`${count}`, 'read', 1, count + 1);
  const early = invitationOf('early', 'read', 1, 1_000);
  let security = addSharingInvitation(initialSharedDatabaseSecurity('anna'), anna, early, 0);
  for (let count = 0; count < 100; count++) security = addSharingInvitation(security, anna, numbered(count), count);
  security = withdrawSharingInvitation(security, anna, 'early');
  expect(listAllInvitations(security)).toHaveLength(41);
  for (const late of [early, numbered(60)]) expect(addSharingInvitation(security, anna, late, 100)).toBe(security);
});

test('a role that manages lets the last named manager go, and keeps the database of a deleted account', () => {
  const security = {
    ...initialSharedDatabaseSecurity('anna'),
    members: { names: ['anna'], roles: ['staff'] },
    tercet_managers: { names: ['anna'], roles: ['staff'] },
  };
  for (const after of [
    changeSharedDatabaseMemberRight(security, anna, { name: 'anna', right: 'none' }),
    removeDeletedUserFromSharing(security, 'anna')!,
  ])
    expect([effectiveDatabaseRight(anna, after), effectiveDatabaseRight({ ...anna, roles: ['staff'] }, after)]).toEqual(
      ['none', 'manage'],
    );
});

test('a manager whom an admin has taken out of `members` has no right', () => {
  expect(
    effectiveDatabaseRight(anna, {
      ...initialSharedDatabaseSecurity('anna'),
      members: { names: [], roles: ['_admin'] },
    }),
  ).toBe('none');
});

test('whatever JSON an earlier release has stored under the new names gives no right', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      const security = {
        ...defaultDatabaseSettings.security,
        tercet_readers: value,
        tercet_managers: value,
        tercet_invitations: value,
      };
      expect([effectiveDatabaseRight(anna, security), listOpenDbInvitations(security, 0)]).toEqual(['none', []]);
    }),
  );
});
