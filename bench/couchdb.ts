/** CouchDB as one node, where the program `couchdb` is installed. */

import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { freePort } from './processes.ts';
import { runProgram, type System } from './systems.ts';

const admin = 'admin:bench';

export function couchdb(): System {
  const program = findProgram();
  const home = dirname(dirname(program));
  const [, version = ''] = readFileSync(join(home, 'releases/start_erl.data'), 'utf8').trim().split(' ');
  return {
    name: 'couchdb',
    description: `CouchDB ${version}, one node, fsync before every answer`,
    start: async (directory) => {
      const port = await freePort();
      const data = join(directory, 'data');
      await mkdir(data, { recursive: true });
      const [settings, flags] = [join(directory, 'bench.ini'), join(directory, 'vm.args')];
      await writeFile(settings, settingsText(port, data));
      // Without a name the node opens no port to other nodes.
      await writeFile(flags, '+Bd -noinput\n-kernel error_logger silent\n-sasl sasl_error_logger false\n');
      const environment = {
        COUCHDB_ARGS_FILE: flags,
        COUCHDB_INI_FILES: `${join(home, 'etc/default.ini')} ${settings}`,
      };
      const node = await runProgram({ command: program, parameters: [], directory, port, environment });
      return { ...node, url: `http://${admin}@127.0.0.1:${port}` };
    },
  };
}

/** @throws Error when it is not installed */
function findProgram(): string {
  const places = (process.env.PATH ?? '').split(delimiter).map((directory) => join(directory, 'couchdb'));
  const found = places.find((place) => existsSync(place));
  if (found === undefined) throw new Error('couchdb is not installed');
  // The program looks for its files beside itself, and does not follow links.
  return realpathSync(found);
}

function settingsText(port: number, data: string): string {
  const [name, password] = admin.split(':');
  return `[couchdb]
database_dir = ${data}
view_index_dir = ${data}
single_node = true
default_security = everyone
; A query waits for the first build of a large index, also on a busy machine.
os_process_timeout = 600000
[chttpd]
port = ${port}
bind_address = 127.0.0.1
; By default it serves only 2,048 connections.
server_options = [{max, 12000}]
[fabric]
request_timeout = 3600000
[admins]
${name} = ${password}
[log]
level = none
`;
}
