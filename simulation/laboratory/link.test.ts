import { spawnSync } from 'node:child_process';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { playScenario } from '../../test/support/laboratory-runs.ts';
import { LaboratoryError } from './limits.ts';
import { type LabRunLink, parseLink, renderLink } from './link.ts';
import { replay } from './replay.ts';

const write = (value: string) => ({ kind: 'write', client: 'minsu', node: 'n1', value }) as const;

it('keeps any text, also when a program on the way encodes the commas', async () => {
  const unit = fc.constantFrom(...',_cu%2C&#?=+ \n"<제😀');
  await fc.assert(
    fc.property(fc.string({ unit, minLength: 1 }), (text) => {
      const actions = [{ at: 5, action: { ...write(text), document: text, line: 0 } }];
      const link: LabRunLink = {
        scenario: 'free-play',
        story: 1,
        seed: 0,
        actions,
        at: 7,
        until: 9,
        fingerprint: 'ab',
      };
      const { href } = new URL(`http://localhost/_console/?x=1#${renderLink(link)}&lang=ko`);
      expect(parseLink(href)).toEqual(link);
      expect(parseLink(href.replaceAll(',', '%2C'))).toEqual(link);
    }),
  );
});

it.each([
  ['scenario=constructor', '"scenario" must be one of three-copies'],
  ['story=1', '"story" must be a whole number from 0 to 0'],
  ['seed=1e3', '"seed" must be a whole number, not "1e3"'],
  ['until=60000001', '"until" must be a whole number from 0 to 60000000'],
  ['do=60000001,heal', '"at" must be'],
  ['do=1,toString', '"do" must be one of write, read'],
  ['do=1,kill', '"do" must be at,kill,node'],
  ['do=1,kill,n1,n2', '"do" must be at,kill,node'],
  ['do=1,kill,minsu', '"node" must be one of n1, n2, n3'],
  ['do=1,cut,n1,n1', '"to" must be one of n2'],
  ['do=1,slow,n1,-1', '"ms" must be a whole number from 0 to 2000'],
  ['do=1,skew,n1,0,0', '"percent" must be'],
  ['do=1,quorum,3,2,2', '"strategy" must be one of leaderless'],
  ['scenario=no-order&do=1,quorum,2,3,1', '"R" must be a whole number from 1 to 2'],
  ['do=1,write,n1,n1,a', '"client" must be'],
  ['do=1,write,minsu,n1,a,,all', '"ack" must be'],
  ['do=1,write,minsu,n1,a%07', 'printable characters, not "a?"'],
  [`do=1,write,minsu,n1,${'a'.repeat(41)}`, '1 to 40 printable'],
  [[...'abcdefghi'].map((id) => `do=1,write,minsu,n1,a,${id}`).join('&'), '"number of documents" must be'],
  ['do=1,damage,n1,a', '"hasCheck" must be'],
  ['do=1,heal&'.repeat(101), '"number of actions" must be a whole number from 0 to 100'],
  ['x'.repeat(100_000), '"link length" must be'],
])('refuses bad link %#, and names the cause', async (query, message) => {
  const replaying = replay(`#lab?${query}`);
  await expect(replaying).rejects.toThrow(LaboratoryError);
  await expect(replaying).rejects.toThrow(message);
});

it('replays a link in another process, and notices a change of contents alone', async () => {
  const run = await playScenario('no-order', 0, [900, write('Tea')]);
  const link = `http://localhost/_console/#${renderLink({ scenario: 'no-order', story: 0, ...run.choices, fingerprint: run.fingerprint() })}`;
  const { status, stdout } = spawnSync(process.execPath, ['simulation/main.ts', '--link', link], {
    encoding: 'utf8',
  });
  expect(stdout).toMatch(/minsu +write ok +"Tea"/);
  expect(stdout).toContain(`fingerprint ${run.fingerprint()}`);
  expect(status).toBe(0);
  expect((await replay(link.replace('Tea', 'Jam'))).differs).toBe(true);
});
