/**
 * `POST /{db}/_sync`: the changes after a device's position, each with its history and content, as lines of JSON.
 *
 *     {"position": …, "selector": …, "ids": […]}   ─►   an opening, then documents with marks between them
 *
 * document/synced-document.ts has the lines. An answer is finite and holds no snapshot. The device asks again while there is
 * more, and then waits at `_news`. Documents that `ids` names come first, with their whole history.
 */

import type { Database } from '../../database/database.ts';
import {
  goneDocument,
  type SyncedDocument,
  type SyncMark,
  type SyncOpening,
} from '../../document/synced-document.ts';
import { failure } from '../../errors.ts';
import type { Tenant } from '../../runtime/time-slices.ts';
import { SharedSelector } from '../../selectors/shared-selector.ts';
import { requireDeviceUser } from '../devices/device-user.ts';
import { firstPosition, positionText, resumedPosition, type SyncPosition } from '../devices/sync-position.ts';
import { readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { StreamedAnswer } from '../exchange/streamed-answer.ts';
import { member, short, shortBeside } from '../input/json-guard.ts';
import { instanceStartTime } from '../request/database-instance.ts';

const idsMax = 1_000;
/** A device sends its own edits between two answers, so an answer ends after this much. */
const answerLengthMax = 8_000_000;
const answerRowsMax = 20_000;
/** A device stores the lines up to a mark at once. */
const markedLength = 400_000;
/** A device that follows the changes knows the earlier history, or asks for it by `ids`. */
const recentGenerations = 20;

interface Sending {
  readonly answer: StreamedAnswer;
  readonly database: Database;
  readonly isWanted: (document: SyncedDocument) => Promise<boolean>;
  readonly tenant: Tenant;
}

export async function sync(exchange: Exchange, database: Database): Promise<void> {
  const body = await readJsonObject(exchange);
  requireDeviceUser(exchange, shortBeside(body, ['ids', 'selector']));
  const ids = parseIds(member(body, 'ids') ?? []);
  const selector = member(body, 'selector');
  const isWanted = await wantedBy(exchange, selector);
  const first = firstPosition(exchange, database, selector);
  const start = resumedPosition(member(body, 'position'), first);
  const answer = new StreamedAnswer(exchange, { contentType: 'application/x-ndjson' });
  const instance = instanceStartTime(exchange, database);
  const rewound = Number.parseInt(start.since, 10) > 0 && !database.readThrough(start.since);
  addLine(answer, { rule: ruleOf(exchange, database), instance, anew: start === first, rewound });
  for (const id of ids) {
    await answer.turn();
    const document = database.readSynced(id);
    addLine(answer, (await isWanted(document)) ? document : goneDocument(id));
    if (answer.isFull) await answer.flush();
  }
  const { end, since } = await sendChanges({ answer, database, isWanted, tenant: exchange.tenant }, start);
  const reached = end === 'all' ? { ...first, from: undefined } : start;
  addLine(answer, { position: positionText({ ...reached, since }), end });
  answer.end();
}

async function sendChanges({ answer, database, isWanted, tenant }: Sending, start: SyncPosition) {
  let { since } = start;
  // In a first sync the device has no document that is older than its beginning, and so need not hear that it is gone.
  const unknownThrough = start.from === undefined ? 0 : (database.readThrough(start.from) ?? 0);
  const generations = start.from === undefined ? recentGenerations : undefined;
  let [rows, length, lengthAtMark] = [0, 0, 0];
  for await (const batch of database.changes({ since, style: 'main_only', tenant })) {
    for (const { id, sequence } of batch.rows) {
      await answer.turn();
      const document = database.readSynced(id, generations);
      if (await isWanted(document)) length += addLine(answer, document);
      else if (Number.parseInt(sequence, 10) > unknownThrough) length += addLine(answer, goneDocument(id));
      if (++rows >= answerRowsMax || length >= answerLengthMax)
        return { since: sequence, end: 'more' as const };
      if (length >= lengthAtMark + markedLength) {
        addLine(answer, { position: positionText({ ...start, since: sequence }) });
        lengthAtMark = length;
      }
      if (answer.isFull) await answer.flush();
    }
    since = batch.lastSequence;
  }
  return { since, end: 'all' as const };
}

function addLine(answer: StreamedAnswer, line: SyncOpening | SyncedDocument | SyncMark): number {
  const text = `${JSON.stringify(line)}\n`;
  answer.text(text);
  return text.length;
}

/** A document comes when one of its sides matches. Deletions always come, so that a new document of that id follows them. */
async function wantedBy({ tenant }: Exchange, selector: unknown): Promise<Sending['isWanted']> {
  const shared = selector === undefined ? undefined : await SharedSelector.compile(tenant, selector);
  return async ({ id, sides, versions }) => {
    if (id.startsWith('_design/')) return false;
    if (shared === undefined || sides === 0) return true;
    for (const { body, rev } of versions.slice(0, sides)) {
      const members = body === '{}' ? '{' : `${body.slice(0, -1)},`;
      if (await shared.matches(members + JSON.stringify({ _id: id, _rev: rev }).slice(1))) return true;
    }
    return false;
  };
}

function ruleOf({ services }: Exchange, database: Database): SyncOpening['rule'] {
  const rule = services.databases.replication(database.name).settings?.resolver ?? database.resolver();
  return rule === 'merge' || rule === 'text' ? rule : undefined;
}

function parseIds(ids: unknown): readonly string[] {
  if (Array.isArray(ids) && ids.length <= idsMax && ids.every((id) => typeof id === 'string'))
    return ids.map(short);
  throw failure('bad_request', `\`ids\` must be a list of at most ${idsMax} ids.`);
}
