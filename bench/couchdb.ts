/** CouchDB as one node, where the program `couchdb` is installed. */

import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { freePort } from './processes.ts';
import { type MeasuredSystem, runProgram } from './systems.ts';

export const couchdbAdmin = 'admin:bench';

/** @throws Error when it is not installed */
export function installedCouchdb() {
  const program = findProgram();
  const home = dirname(dirname(program));
  const [erlang, version] = readFileSync(join(home, 'releases/start_erl.data'), 'utf8').trim().split(' ');
  return { erlang, home, program, version };
}

/**
 * Writes the settings of a node, and gives the environment that names them.
 * @param clusterFlags Erlang's flags for a node of a cluster. Without a name a node opens no port to other nodes.
 */
export async function couchdbEnvironment(directory: string, port: number, clusterFlags = '') {
  const data = join(directory, 'data');
  await mkdir(data, { recursive: true });
  const [settings, flags] = [join(directory, 'bench.ini'), join(directory, 'vm.args')];
  await writeFile(settings, settingsText(port, data, clusterFlags === ''));
  await writeFile(flags, `${clusterFlags}+Bd -noinput\n-kernel error_logger silent\n-sasl sasl_error_logger false\n`);
  return {
    COUCHDB_ARGS_FILE: flags,
    COUCHDB_INI_FILES: `${join(installedCouchdb().home, 'etc/default.ini')} ${settings}`,
  };
}

export function couchdb(): MeasuredSystem {
  const { program, version } = installedCouchdb();
  return {
    name: 'couchdb',
    description: `CouchDB ${version}, one node, fsync before every answer`,
    start: async (directory) => {
      const port = await freePort();
      const environment = await couchdbEnvironment(directory, port);
      const node = await runProgram({ command: program, parameters: [], directory, port, environment });
      return { ...node, url: `http://${couchdbAdmin}@127.0.0.1:${port}` };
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

function settingsText(port: number, data: string, isAlone: boolean): string {
  const [name, password] = couchdbAdmin.split(':');
  return `[couchdb]
database_dir = ${data}
view_index_dir = ${data}
single_node = ${isAlone}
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
