/** What a database's admins see above its pages: the quota, the edits in quarantine, and the latest refused writes. */

import './refusals.css';
import { dictionary } from '../../examples/shared/language.ts';
import { type DatabaseRefusalsResponse, isQuotaUsedUp, type QuotaUsage } from '../../src/core/overview/refusals.ts';
import { useIsAdminOf } from '../access/own-right.ts';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { WithCommands } from '../cluster/headline.tsx';
import { useAnswer } from '../parts/answers.ts';
import { shownBytes, shownCount, shownTime } from '../parts/figures.ts';
import { refreshMs, Table } from '../parts/listing.tsx';
import { anyAge } from './infos.ts';

const words = dictionary({
  en: {
    quota: (used: string, max: string) => `Quota: ${used} of ${max}`,
    full: 'full',
    quarantined: (counts: string, path: string) =>
      `Edits wait in quarantine (${counts}). Nobody sees them until you accept or discard them: \`GET ${path}\` on each of these nodes.`,
    latest: (time: string) => `Refused writes, the latest on ${time}`,
    about: 'Nodes remember them for a day, without contents and messages.',
    unreached: (nodes: string) => `Those of ${nodes} are missing.`,
    columns: { at: 'Last time', by: 'Refused by', id: 'Document', user: 'User', node: 'Node', count: 'Times' },
    refusers: { quota: 'Quota', validation: 'Validation function' },
  },
  ko: {
    quota: (used, max) => `용량 한도: ${max} 중 ${used}`,
    full: '가득 참',
    quarantined: (counts, path) =>
      `격리된 편집이 있습니다(${counts}). 받아들이거나 버리기 전에는 아무에게도 보이지 않습니다. 각 노드에서 \`GET ${path}\` 요청으로 확인하세요.`,
    latest: (time) => `거부된 쓰기, 마지막은 ${time}`,
    about: '노드는 내용과 메시지 없이 하루 동안 기억합니다.',
    unreached: (nodes) => `${nodes} 노드의 기록은 빠져 있습니다.`,
    columns: { at: '마지막 시각', by: '거부한 곳', id: '문서', user: '사용자', node: '노드', count: '횟수' },
    refusers: { quota: '용량 한도', validation: '검증 함수' },
  },
});

/** Undefined for other people than the database's admins. The page's own requests show why a node does not answer. */
export function useRefusals(db: string): DatabaseRefusalsResponse | undefined {
  const mayAsk = useIsAdminOf(db);
  const read = async (signal: AbortSignal) =>
    mayAsk ? ask<DatabaseRefusalsResponse>(pathOf(db, '_refusals'), { query: anyAge, signal }) : undefined;
  return useAnswer(read, [db, mayAsk], refreshMs).value;
}

export function Quota({ usage }: { readonly usage: QuotaUsage }) {
  return (
    <small>
      {words().quota(shownBytes(usage.bytes_used), shownBytes(usage.bytes_max))}{' '}
      {isQuotaUsedUp(usage) && <span class="badge warn">{words().full}</span>}
    </small>
  );
}

export function Refusals({ db, of }: { readonly db: string; readonly of: DatabaseRefusalsResponse }) {
  const { about, columns, latest, quarantined, refusers, unreached } = words();
  const waiting = Object.entries(of.quarantined).map(([node, count]) => `${node}: ${shownCount(count)}`);
  return (
    <>
      {waiting.length > 0 && (
        <p class="note warn">
          <span>
            <WithCommands text={quarantined(waiting.join(', '), `/${encodeURIComponent(db)}/_quarantine`)} />
          </span>
        </p>
      )}
      {of.rows[0] && (
        <details class="refusals">
          <summary>{latest(shownTime(of.rows[0].at))}</summary>
          <Table
            rows={of.rows}
            columns={[
              [columns.id],
              [columns.user],
              [columns.by],
              [columns.at],
              [columns.node, 'wide-only'],
              [columns.count, 'number'],
            ]}
          >
            {({ at, by, count, error, id, node, user }) => (
              <tr key={JSON.stringify([by, error, id, node, user])}>
                <th scope="row">
                  <bdi>{id ?? '–'}</bdi>
                </th>
                <td>
                  <bdi>{user ?? '–'}</bdi>
                </td>
                <td>
                  {refusers[by]} {by === 'validation' && <code>{error}</code>}
                </td>
                <td>{shownTime(at)}</td>
                <td class="wide-only">{node}</td>
                <td class="number">{shownCount(count)}</td>
              </tr>
            )}
          </Table>
          <small>
            {about} {of.unreached.length > 0 && unreached(of.unreached.join(', '))}
          </small>
        </details>
      )}
    </>
  );
}
