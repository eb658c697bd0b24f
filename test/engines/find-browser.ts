/** Finds the Chromium, Chrome or Edge, and the Firefox, that are installed on this machine. */

import { existsSync } from 'node:fs';
import { posix, win32 } from 'node:path';

export interface Machine {
  readonly platform: NodeJS.Platform;
  readonly env: NodeJS.ProcessEnv;
}

export function findBrowser(machine: Machine = process, exists: (path: string) => boolean = existsSync): string {
  const chosen = machine.env.CHROME_BIN;
  const found = (chosen ? [chosen] : usualPlaces(machine)).find((path) => exists(path));
  if (found !== undefined) return found;
  throw new Error(
    chosen
      ? `CHROME_BIN names ${chosen}, which does not exist.`
      : 'This test needs Chromium, Chrome or Edge. Install one of them, or set CHROME_BIN to its program.',
  );
}

/** Chromium without the user interface of a browser, where it is installed and `CHROME_BIN` names no other program. */
export function findHeadlessShell(machine: Machine = process, exists: (path: string) => boolean = existsSync): string {
  const shell = '/usr/bin/chromium-headless-shell';
  return !machine.env.CHROME_BIN && exists(shell) ? shell : findBrowser(machine, exists);
}

export function findFirefox(
  { platform, env }: Machine = process,
  exists: (path: string) => boolean = existsSync,
): string {
  const { delimiter, join } = platform === 'win32' ? win32 : posix;
  const usual = [
    ...(env.PATH?.split(delimiter) ?? []).flatMap((folder) =>
      ['firefox-esr', 'firefox'].map((name) => join(folder, name)),
    ),
    '/Applications/Firefox.app/Contents/MacOS/firefox',
    join(env.PROGRAMFILES ?? '', 'Mozilla Firefox/firefox.exe'),
  ];
  const found = (env.FIREFOX_BIN ? [env.FIREFOX_BIN] : usual).find((path) => exists(path));
  if (found !== undefined) return found;
  throw new Error(
    'This test needs Firefox. Install it, or set FIREFOX_BIN to its program. TERCET_ENGINES=chromium leaves it out.',
  );
}

function usualPlaces({ platform, env }: Machine): readonly string[] {
  const { delimiter, join } = platform === 'win32' ? win32 : posix;
  const within = (folders: readonly (string | undefined)[], names: readonly string[]) =>
    names.flatMap((name) => folders.flatMap((folder) => (folder ? [join(folder, name)] : [])));
  const path = env.PATH?.split(delimiter) ?? [];
  if (platform === 'win32') {
    const folders = [env.LOCALAPPDATA, env.PROGRAMFILES, env['PROGRAMFILES(X86)']];
    return [
      ...within(folders, ['Chromium/Application/chrome.exe', 'Google/Chrome/Application/chrome.exe']),
      ...within(folders, ['Microsoft/Edge/Application/msedge.exe']),
      ...within(path, ['chrome.exe', 'msedge.exe']),
    ];
  }
  const commands = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable', 'microsoft-edge'];
  if (platform !== 'darwin')
    return [...within([...path, '/usr/bin', '/snap/bin'], commands), '/opt/google/chrome/chrome'];
  const apps = ['Chromium', 'Google Chrome', 'Microsoft Edge'].map((app) => `${app}.app/Contents/MacOS/${app}`);
  return [...within(['/Applications', env.HOME && `${env.HOME}/Applications`], apps), ...within(path, commands)];
}
