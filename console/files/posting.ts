import type { PostJsonToDatabase } from '../../src/tools/files/stored-documents.ts';
import { pathOf } from '../api/paths.ts';
import { request } from '../api/requests.ts';

/** How the code that the console shares with the command line reaches a database. */
export function postTo(db: string, signal?: AbortSignal): PostJsonToDatabase {
  return (path, body, headers = {}) =>
    request(pathOf(db) + path, { method: 'POST', body, headers, isRead: !path.startsWith('/_bulk_docs'), signal });
}
