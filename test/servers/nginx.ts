/** The nginx that is installed on this machine. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';

const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin'];
const program = folders.map((folder) => join(folder, 'nginx')).find(existsSync);

export const hasNginx = program !== undefined;
export const noNginx = 'nginx is not installed: "apt-get install nginx-light" brings it';

/**
 * Starts nginx with these lines in its `http` block. The other lines only keep it out of the machine's own folders.
 * @returns a function that ends it
 */
export function spawnNginx(directory: string, http: string): () => Promise<void> {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`);
  // As root, some builds look for a group `nobody`, which Debian lacks.
  const user = process.getuid?.() === 0 ? 'user root;' : '';
  writeFileSync(
    join(directory, 'nginx.conf'),
    `${user} daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(' ')}
      ${http}
    }`,
  );
  const child = spawn(program!, ['-p', directory, '-c', 'nginx.conf', '-e', 'stderr'], { stdio: 'inherit' });
  const ended = once(child, 'exit');
  return async () => {
    child.kill('SIGKILL');
    await ended;
  };
}
