import { expect, test } from 'vitest';
import { OptionsError } from '../config/config.ts';
import { checkNodeJsVersion } from './version.ts';

test('refuses a Node that is too old, and names the version that is needed', () => {
  for (const old of ['18.20.8', '20.18.3']) {
    expect(() => checkNodeJsVersion(old)).toThrow(OptionsError);
    expect(() => checkNodeJsVersion(old)).toThrow(`This is Node ${old}, and Tercet needs Node 20.19 or newer.`);
  }
  for (const current of ['20.19.0', '22.0.0', process.versions.node]) checkNodeJsVersion(current);
});
