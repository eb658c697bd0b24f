/** A bash into which tests paste the commands of a page, as its reader does. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect } from 'vitest';

export const blocksIn = (text: string, language: string) =>
  text.match(new RegExp(`(?<=^\`\`\`${language}\n)[^]*?(?=^\`\`\`)`, 'gm')) ?? [];

/** The variables of this process, without those that a reader does not have. */
export function readerEnvironment(): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => !/^(TERCET_|NODE_ENV$)/.test(name));
  const npm = { npm_config_audit: 'false', npm_config_fund: 'false', npm_config_prefer_offline: 'true' };
  return { ...Object.fromEntries(inherited), ...npm, NO_COLOR: '1' };
}

export function openTerminal(cwd: string) {
  // In a group of its own, so that the jobs of the shell end with it.
  const shell = spawn('bash', { cwd, env: readerEnvironment(), detached: true });
  const closed = once(shell, 'close');
  let screen = '';
  shell.stdout.setEncoding('utf8').on('data', (text) => {
    screen += text;
  });
  // A node in the background makes the shell's output non-blocking. A socket is then full after some 300 single bytes of curl's
  // progress meter, and curl fails. A pipe takes 64 KB.
  shell.stdin.write(`exec > >(cat) 2>&1; trap 'echo "[failed: $BASH_COMMAND]"' ERR\n`);

  /** Gives what the terminal has shown until the commands have ended. */
  async function type(commands: string): Promise<string> {
    const start = screen.length;
    shell.stdin.write(`{ ${commands}\n} < /dev/null; echo '[ended]'\n`);
    while (!screen.includes('[ended]', start)) await once(shell.stdout, 'data');
    return screen.slice(start);
  }

  return {
    type,
    async run(commands: string): Promise<string> {
      const shown = await type(commands);
      expect(shown).not.toContain('[failed');
      return shown;
    },
    async close(): Promise<void> {
      process.kill(-shell.pid!, 'SIGKILL');
      await closed;
    },
  };
}
