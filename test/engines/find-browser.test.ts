import { expect, test } from 'vitest';
import { findBrowser, findFirefox, findHeadlessShell } from './find-browser.ts';

test.each([
  ['linux', { PATH: '/bin:/home/ann/bin' }, '/home/ann/bin/google-chrome-stable'],
  ['linux', {}, '/snap/bin/chromium'],
  ['darwin', {}, '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome'],
  ['darwin', { HOME: '/Users/ann' }, '/Users/ann/Applications/Chromium.app/Contents/MacOS/Chromium'],
  ['win32', { PROGRAMFILES: 'C:\\Apps' }, 'C:\\Apps\\Google\\Chrome\\Application\\chrome.exe'],
  ['win32', { 'PROGRAMFILES(X86)': 'C:\\x86' }, 'C:\\x86\\Microsoft\\Edge\\Application\\msedge.exe'],
] as const)('finds a browser on %s with %j', (platform, env, installed) => {
  expect(findBrowser({ platform, env }, (path) => path === installed)).toBe(installed);
});

test('takes the browser of CHROME_BIN and no other, and says what to do when there is none', () => {
  const machine = { platform: 'linux', env: { CHROME_BIN: '/mine' } } as const;
  expect(findBrowser(machine, () => true)).toBe('/mine');
  expect(() => findBrowser(machine, (path) => path !== '/mine')).toThrow('CHROME_BIN names /mine');
  expect(() => findBrowser({ platform: 'linux', env: {} }, () => false)).toThrow('set CHROME_BIN');
});

test('prefers the headless shell, unless it is missing or CHROME_BIN names a browser', () => {
  const machine = { platform: 'linux', env: {} } as const;
  expect(findHeadlessShell(machine, () => true)).toBe('/usr/bin/chromium-headless-shell');
  expect(findHeadlessShell(machine, (path) => path === '/usr/bin/chromium')).toBe('/usr/bin/chromium');
  expect(findHeadlessShell({ ...machine, env: { CHROME_BIN: '/mine' } }, () => true)).toBe('/mine');
});

test('finds Firefox, and says what to do when there is none', () => {
  const machine = { platform: 'linux', env: { PATH: '/bin:/usr/bin' } } as const;
  expect(findFirefox(machine, (path) => path === '/usr/bin/firefox')).toBe('/usr/bin/firefox');
  expect(findFirefox({ ...machine, env: { FIREFOX_BIN: '/mine' } }, () => true)).toBe('/mine');
  expect(() => findFirefox(machine, () => false)).toThrow('set FIREFOX_BIN');
});
