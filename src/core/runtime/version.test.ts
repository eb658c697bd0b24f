import { expect, test } from 'vitest';
import { OptionsError } from '../config/config.ts';
import { checkNodeJsVersion, isEarlierRelease } from './version.ts';

test('refuses a Node that is too old, and names the version that is needed', () => {
  for (const old of ['20.20.2', '25.9.0']) {
    expect(() => checkNodeJsVersion(old)).toThrow(OptionsError);
    expect(() => checkNodeJsVersion(old)).toThrow(`This is Node ${old}, and Tercet needs Node 26 or newer.`);
  }
  for (const current of ['26.0.0', '100.0.0', process.versions.node]) checkNodeJsVersion(current);
});

test('orders releases by their numbers', () => {
  const ordered = ['0.4.0', '0.4.1', '0.5.0', '0.10.0', '1.0.0'];
  for (const [at, release] of ordered.entries())
    expect(ordered.filter((other) => isEarlierRelease(other, release))).toEqual(ordered.slice(0, at));
});
