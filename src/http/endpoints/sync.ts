/**
 * `POST /{db}/_sync`: the changes after a device's position, each with its history and content, as lines of JSON.
 *
 *     {"position": …, "selector": …, "ids": […], "fine": true}   ─►   an opening, then documents with marks between them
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
  type Traces,
} from '../../document/synced-document.ts';
import { failure } from '../../errors/errors.ts';
import type { Tenant } from '../../runtime/time-slices.ts';
import { SharedSelector } from '../../selectors/shared-selector.ts';
import { firstPosition, positionText, resume, type SyncPosition } from '../devices/sync-position.ts';
import { tracer } from '../devices/traces.ts';
import { readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { StreamedAnswer } from '../exchange/streamed-answer.ts';
import { member, short, shortBeside } from '../input/json-guard.ts';
import { instanceStartTime } from '../request/database-instance.ts';
import { requireDeviceUser } from '../request/device-user.ts';

const idsMax = 1_000;
/** A device sends its own edits between two answers, so an answer ends after this much. */
const answerLengthMax = 8_000_000;
const answerRowsMax = 20_000;
/** A device stores the lines up to a mark at once. */
const markedLength = 400_000;
/** A device that asks for `fine` marks gathers them itself, and keeps the lines up to the last one when the line breaks. */
const finelyMarkedLength = 16_000;
/** A device that follows the changes knows the earlier history, or asks for it by `ids`. */
const recentGenerations = 20;

interface Sending {
  readonly answer: StreamedAnswer;
  readonly database: Database;
  readonly isWanted: (document: SyncedDocument) => Promise<boolean>;
  readonly tenant: Tenant;
  /** Adds a document. A mark that follows it names `since`. Gives the length of all documents so far. */
  readonly add: (document: SyncedDocument & Traces, since: string) => number;
}

export async function sync(exchange: Exchange, database: Database): Promise<void> {
  const body = await readJsonObject(exchange);
  requireDeviceUser(exchange, member(shortBeside(body, ['ids', 'selector']), 'user'));
  const ids = parseIds(member(body, 'ids') ?? []);
  const selector = member(body, 'selector');
  const isWanted = await wantedBy(exchange, selector);
  const first = firstPosition(exchange, database, selector);
  const { start, ...opening } = await resume(exchange, database, member(body, 'position'), first);
  const tracesOf = ids.length > 0 ? await tracer(database) : undefined;
  const answer = new StreamedAnswer(exchange, { contentType: 'application/x-ndjson' });
  const add = marking(answer, member(body, 'fine') === true, (since) => positionText(database, { ...start, since }));
  addLine(answer, {
    ...rulesOf(exchange, database),
    instance: instanceStartTime(exchange, database),
    ...opening,
  });
  for (const id of ids) {
    await answer.turn();
    const document = database.readSynced(id);
    const isSent = await isWanted(document);
    add({ ...(isSent ? document : goneDocument(id)), ...tracesOf?.(document, isSent) }, start.since);
    if (answer.isFull) await answer.flush();
  }
  const { end, since } = await sendChanges({ add, answer, database, isWanted, tenant: exchange.tenant }, start);
  const reached = end === 'all' ? { ...first, from: undefined, trail: start.trail } : start;
  addLine(answer, { position: positionText(database, { ...reached, since }), end });
  answer.end();
  // If this node fails, the others can then tell that they have what the device has seen.
  exchange.services.sessions?.spread(database, [database.feed.visibleMark()]);
}

async function sendChanges({ add, answer, database, isWanted, tenant }: Sending, start: SyncPosition) {
  let { since } = start;
  // In a first sync the device has no document that is older than its beginning, and so need not hear that it is gone.
  const unknownThrough = start.from === undefined ? 0 : (database.feed.readThrough(start.from) ?? 0);
  const generations = start.from === undefined ? recentGenerations : undefined;
  let [rows, length] = [0, 0];
  for await (const batch of database.changes({ since, style: 'main_only', tenant })) {
    for (const { id, sequence } of batch.rows) {
      await answer.turn();
      const document = database.readSynced(id, generations);
      if (await isWanted(document)) length = add(document, sequence);
      else if (Number.parseInt(sequence, 10) > unknownThrough) length = add(goneDocument(id), sequence);
      if (++rows >= answerRowsMax || length >= answerLengthMax) return { since: sequence, end: 'more' as const };
      if (answer.isFull) await answer.flush();
    }
    since = batch.lastSequence;
  }
  return { since, end: 'all' as const };
}

function marking(answer: StreamedAnswer, isFine: boolean, positionAt: (since: string) => string): Sending['add'] {
  let [length, lengthAtMark] = [0, 0];
  return (document, since) => {
    length += addLine(answer, document);
    if (length >= lengthAtMark + (isFine ? finelyMarkedLength : markedLength)) {
      addLine(answer, { position: positionAt(since) });
      lengthAtMark = length;
    }
    return length;
  };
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

function rulesOf({ services }: Exchange, database: Database): Pick<SyncOpening, 'isTimed' | 'rule'> {
  const rule = services.databases.replication(database.name).settings?.resolver ?? database.resolver();
  if (rule === 'last-write-wins') return { isTimed: true };
  return rule === 'merge' || rule === 'text' ? { rule } : {};
}

function parseIds(ids: unknown): readonly string[] {
  if (Array.isArray(ids) && ids.length <= idsMax && ids.every((id) => typeof id === 'string')) return ids.map(short);
  throw failure('bad_request', `\`ids\` must be a list of at most ${idsMax} ids.`);
}
