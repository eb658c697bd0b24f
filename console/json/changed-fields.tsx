/** Fields of a document, with the words marked that were added and removed. */

import { useMemo } from 'preact/hooks';
import { dictionary } from '../../examples/shared/language.ts';
import { formatFieldPath } from '../../src/core/document/json/field-paths.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import type { FieldValueOrMissing } from '../../src/core/document/merge/field-differences.ts';
import { diffTexts } from './text-diff.ts';

const words = dictionary({
  en: {
    attachment: 'Attachment',
    file: 'file with the checksum',
    missing: 'not there',
    equal: 'The contents are equal.',
    clash: 'clash',
    more: (count: number) => `Further fields that differ: ${count}`,
  },
  ko: {
    attachment: '첨부 파일',
    file: '파일, 체크섬',
    missing: '없음',
    equal: '내용이 같습니다.',
    clash: '겹침',
    more: (count) => `서로 다른 필드가 ${count}개 더 있습니다.`,
  },
});

const fieldsMax = 100;

export interface ChangedField {
  readonly path: readonly string[];
  readonly before: FieldValueOrMissing;
  readonly after: FieldValueOrMissing;
  readonly isClash?: boolean;
}

export function ChangedFields({ fields }: { readonly fields: readonly ChangedField[] }) {
  if (fields.length === 0) return <p class="quiet">{words().equal}</p>;
  return (
    <div>
      <dl class="fields">
        {fields.slice(0, fieldsMax).map((field) => (
          <ShownField key={formatFieldPath(field.path)} {...field} />
        ))}
      </dl>
      {fields.length > fieldsMax && <p class="note warn">{words().more(fields.length - fieldsMax)}</p>}
    </div>
  );
}

function ShownField({ path, before, after, isClash }: ChangedField) {
  const isFile = path[0] === '_attachments';
  const shown = isFile ? fileOf : textOf;
  const segments = useMemo(() => diffTexts(shown(before), shown(after)), [shown, before, after]);
  return (
    <div>
      <dt>
        {isFile ? `${words().attachment} ${path[1]}` : formatFieldPath(path)}{' '}
        {isClash && <span class="badge warn">{words().clash}</span>}
      </dt>
      <dd class="mono">
        {segments.map(({ kind, text }) =>
          kind === 'added' ? <ins>{text}</ins> : kind === 'removed' ? <del>{text}</del> : text,
        )}
        {after.kind === 'missing' && <i class="quiet">{words().missing}</i>}
      </dd>
    </div>
  );
}

/** The value of an attachment is its digest and its type, such as `md5-mKX1N8Ru… image/png`. */
function fileOf(field: FieldValueOrMissing): string {
  if (field.kind === 'missing') return '';
  const value = String(field.value);
  return `${words().file} ${value.slice(4, 12)},${value.slice(value.indexOf(' '))}`;
}

/** Strings keep their line breaks, so that prose reads as prose. */
function textOf(field: FieldValueOrMissing): string {
  if (field.kind === 'missing') return '';
  return typeof field.value === 'string' ? `"${field.value}"` : stringifyLosslessJson(field.value);
}
