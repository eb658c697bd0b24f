/** The setting `fields` as rows of a path and a rule, for the form of a new database and for the settings. */

import './field-rules.css';
import { Trash2 } from 'lucide-preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { dictionary } from '../../examples/shared/language.ts';
import type { FieldRuleName, FieldRules } from '../../src/core/document/merge/field-rules.ts';
import { Field } from '../parts/field.tsx';

const words = dictionary({
  en: {
    title: 'How fields merge',
    about:
      'A path such as poll.* names fields, and * stands for any name. With a rule, competing edits are merged by field.',
    path: (number: number) => `Field ${number}`,
    rule: (number: number) => `Rule ${number}`,
    add: 'Add a rule',
    remove: (number: number) => `Remove rule ${number}`,
    twice: (path: string) => `The field ${path} has two rules. Remove one of them.`,
    rules: {
      counter: ['Counter', 'Each change of the number counts. If two people each add 1, it grows by 2.'],
      set: ['Set', 'The array keeps what anybody added, until somebody who has seen it removes it.'],
      latest: ['Latest value', 'The later of two competing values stays, and the earlier one is lost.'],
      conflict: ['Conflict', 'Different values stay as a conflict, as in fields without a rule.'],
    } satisfies Record<FieldRuleName, [name: string, effect: string]>,
  },
  ko: {
    title: '필드별 병합 규칙',
    about:
      '필드는 poll.* 같은 경로로 지정하며, *는 모든 이름을 뜻합니다. 규칙이 있으면 부딪친 편집을 필드 단위로 병합합니다.',
    path: (number) => `필드 ${number}`,
    rule: (number) => `규칙 ${number}`,
    add: '규칙 추가',
    remove: (number) => `규칙 ${number} 삭제`,
    twice: (path) => `${path} 필드에 규칙이 두 개 있습니다. 하나를 삭제하세요.`,
    rules: {
      counter: ['카운터', '숫자의 증감을 모두 반영합니다. 두 사람이 1씩 더하면 2가 늘어납니다.'],
      set: ['집합', '누가 추가한 항목이든, 그것을 본 사람이 지우기 전까지 배열에 남습니다.'],
      latest: ['최신 값', '부딪친 두 값 중 나중 것만 남고, 먼저 쓴 값은 사라집니다.'],
      conflict: ['충돌', '규칙이 없는 필드처럼, 서로 다른 값은 충돌로 남습니다.'],
    },
  },
});

export type FieldRuleRow = readonly [path: string, rule: FieldRuleName];

/** @throws when two rows have one path, because the object would drop one of them unnoticed */
export function fieldRulesOfRows(rows: readonly FieldRuleRow[]): FieldRules {
  const twice = rows.find(([path], at) => rows.findIndex(([other]) => other === path) < at);
  if (twice) throw new Error(words().twice(twice[0]));
  return Object.fromEntries(rows);
}

interface FieldRuleRowsProps {
  readonly rows: readonly FieldRuleRow[];
  /** Undefined: the person may only read them. */
  readonly onChange: ((rows: readonly FieldRuleRow[]) => void) | undefined;
}

export function FieldRuleRows({ rows, onChange }: FieldRuleRowsProps) {
  const id = useId();
  const group = useRef<HTMLFieldSetElement>(null);
  /** The focus goes to the last such control when a row has come or gone. */
  const nextFocus = useRef<'input' | 'button' | undefined>(undefined);
  useLayoutEffect(() => {
    if (nextFocus.current) [...group.current!.querySelectorAll<HTMLElement>(nextFocus.current)].at(-1)?.focus();
    nextFocus.current = undefined;
  });
  const change = (changed: readonly FieldRuleRow[], focus?: 'input' | 'button') => {
    nextFocus.current = focus;
    onChange?.(changed);
  };
  if (onChange === undefined && rows.length === 0) return null;
  return (
    <fieldset class="field-rules" ref={group} disabled={onChange === undefined} aria-describedby={id}>
      <legend>{words().title}</legend>
      <small id={id}>{words().about}</small>
      {rows.map(([path, rule], at) => (
        <div key={at}>
          <Field
            label={words().path(at + 1)}
            required
            value={path}
            onInput={(event) => change(rows.with(at, [event.currentTarget.value, rule]))}
            onBlur={() => path !== path.trim() && change(rows.with(at, [path.trim(), rule]))}
          />
          <label>
            {words().rule(at + 1)}
            <select
              value={rule}
              aria-describedby={`${id}-${at}`}
              onChange={(event) => change(rows.with(at, [path, event.currentTarget.value as FieldRuleName]))}
            >
              {Object.entries(words().rules).map(([each, [name]]) => (
                <option key={each} value={each}>
                  {name}
                </option>
              ))}
            </select>
          </label>
          {onChange && (
            <button
              type="button"
              class="icon delete"
              aria-label={words().remove(at + 1)}
              onClick={() => change(rows.toSpliced(at, 1), 'button')}
            >
              <Trash2 aria-hidden="true" />
            </button>
          )}
          <small id={`${id}-${at}`}>
            <code>{rule}</code> · {words().rules[rule][1]}
          </small>
        </div>
      ))}
      {onChange && (
        <button type="button" onClick={() => change([...rows, ['', 'counter']], 'input')}>
          {words().add}
        </button>
      )}
    </fieldset>
  );
}
