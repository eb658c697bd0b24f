/** The buttons for .ics files. The code that reads and writes them is loaded when a person asks for it. */

import { Download, Upload } from 'lucide-preact';
import { useRef, useState } from 'preact/hooks';
import { dictionary } from '../../shared/language.ts';
import { calendar, isEvent, type StoredEvent } from '../database.ts';
import type { CalendarEvent } from '../events/event.ts';
import { Unreadable } from './text.ts';

const words = dictionary({
  en: {
    bringIn: 'Import .ics',
    takeOut: 'Export .ics',
    reading: 'Reading…',
    imported: (count: number, total: number) => `Imported: ${count} of ${total}`,
    kept: (count: number) => `Edited here, and left as they are: ${count}`,
    causes: {
      large: 'The file is larger than 50 MB.',
      zip: 'This is a ZIP file. Unpack it, and choose the .ics file in it.',
      encoding: 'The file is not in UTF-8. Save it again in that encoding.',
      other: 'This is not a calendar file (.ics).',
      cut: 'The end of the file is missing. Download it again.',
      zone: 'Unknown time zone:',
      rule: 'This way to repeat is not supported:',
      damaged: 'The event cannot be read:',
    },
  },
  ko: {
    bringIn: '.ics 가져오기',
    takeOut: '.ics 내보내기',
    reading: '읽는 중…',
    imported: (count: number, total: number) => `일정 ${total}개 중 ${count}개를 가져왔습니다.`,
    kept: (count: number) => `여기서 편집한 일정 ${count}개는 그대로 두었습니다.`,
    causes: {
      large: '파일이 50MB보다 큽니다.',
      zip: 'ZIP 파일입니다. 압축을 풀고 안에 있는 .ics 파일을 골라 주세요.',
      encoding: 'UTF-8 파일이 아닙니다. UTF-8로 다시 저장해 주세요.',
      other: '캘린더 파일(.ics)이 아닙니다.',
      cut: '파일의 끝부분이 없습니다. 다시 내려받아 주세요.',
      zone: '알 수 없는 시간대:',
      rule: '지원하지 않는 반복 방식:',
      damaged: '일정을 읽을 수 없습니다:',
    },
  },
});

/** The id of an imported event contains its UID, so a second import makes no duplicates, also on another device. */
const prefix = 'ics~';
const batchSize = 500;

function eventsByUid(): ReadonlyMap<string, StoredEvent> {
  const events = calendar.documents.value.filter(isEvent);
  return new Map(
    events.map((event) => [event._id.slice(event._id.startsWith(prefix) ? prefix.length : 0), event]),
  );
}

function explain(error: Error): string {
  return error instanceof Unreadable ? `${words().causes[error.cause]} ${error.message}` : error.message;
}

async function importFile(file: File, report: (text: string) => void): Promise<void> {
  report(words().reading);
  const { events, skipped } = await (await import('./read.ts')).readIcs(file);
  const documents = documentsOf(events);
  const remarks = skipped.map(({ title, error }) => `${title}: ${explain(error)}`);
  if (documents.length < events.size) remarks.unshift(words().kept(events.size - documents.length));
  let count = 0;
  const progress = () => words().imported(count, events.size + skipped.length);
  for (let start = 0; start < documents.length; start += batchSize) {
    const outcomes = await calendar.database.bulk(documents.slice(start, start + batchSize));
    for (const [index, outcome] of outcomes.entries()) {
      if ('error' in outcome) remarks.push(`${documents[start + index]!.title}: ${outcome.reason}`);
      else count += 1;
    }
    report(progress());
  }
  report([progress(), ...remarks].join('\n'));
}

/** A file replaces the events of an earlier import, unless a person has edited them here. */
function documentsOf(events: ReadonlyMap<string, CalendarEvent>) {
  const present = eventsByUid();
  return [...events].flatMap(([uid, event]) => {
    const { _id = prefix + uid, _rev, edited } = present.get(uid) ?? {};
    return edited ? [] : [{ ...event, _id, _rev }];
  });
}

async function exportFile(): Promise<void> {
  const text = (await import('./write.ts')).writeIcs(eventsByUid());
  const href = URL.createObjectURL(new Blob([text], { type: 'text/calendar' }));
  Object.assign(document.createElement('a'), { href, download: 'calendar.ics' }).click();
}

export function IcsFiles({ mayWrite }: { readonly mayWrite: boolean }) {
  const chooser = useRef<HTMLInputElement>(null);
  const [report, setReport] = useState('');
  const fail = (error: Error) => setReport(explain(error));
  const take = () => {
    const [file] = chooser.current!.files!;
    // The same file can be chosen again.
    chooser.current!.value = '';
    if (file) importFile(file, setReport).catch(fail);
  };
  return (
    <div class="row">
      <input ref={chooser} hidden type="file" accept=".ics,text/calendar" onChange={take} />
      <button type="button" disabled={!mayWrite} onClick={() => chooser.current?.click()}>
        <Upload aria-hidden="true" /> {words().bringIn}
      </button>
      <button type="button" onClick={() => exportFile().catch(fail)}>
        <Download aria-hidden="true" /> {words().takeOut}
      </button>
      <output class="report">{report}</output>
    </div>
  );
}
