/** CodeMirror for JSON and functions. It stands in a shadow root, because only there its styles pass the content policy. */

import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { json } from '@codemirror/lang-json';
import { bracketMatching, HighlightStyle, indentOnInput, syntaxHighlighting } from '@codemirror/language';
import { searchKeymap } from '@codemirror/search';
import { EditorState, type Extension } from '@codemirror/state';
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { dictionary } from '../../examples/shared/language.ts';
import type { Typed } from './drafts.ts';

const phrases = dictionary<Record<string, string>>({
  en: {},
  ko: {
    Find: '찾기',
    Replace: '바꿀 내용',
    next: '다음',
    previous: '이전',
    all: '모두',
    'match case': '대소문자 구분',
    regexp: '정규식',
    'by word': '단어 단위',
    replace: '바꾸기',
    'replace all': '모두 바꾸기',
    close: '닫기',
  },
});

/** Colours for a longer text would delay each key. */
const colouredCharactersMax = 1_000_000;
const colours = HighlightStyle.define([
  { tag: tags.propertyName, color: 'var(--accent)' },
  { tag: tags.keyword, fontWeight: '650' },
  { tag: tags.comment, color: 'var(--quiet)' },
  { tag: tags.string, color: 'var(--good)' },
  { tag: [tags.number, tags.bool, tags.null], color: 'var(--warn)' },
]);

const look = EditorView.theme({
  '&': { maxHeight: '62dvh', fontSize: '0.9rem' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '1.55' },
  '.cm-content': { minHeight: '12rem', caretColor: 'var(--text)' },
  '.cm-gutters, .cm-panels': { color: 'var(--quiet)', background: 'var(--page)', border: 'none' },
  '.cm-textfield, .cm-button': { color: 'var(--text)', background: 'var(--card)', fontSize: '0.85rem' },
});

// Tab has no binding, so that it leaves the editor.
const extensions = [
  history(),
  lineNumbers(),
  bracketMatching(),
  indentOnInput(),
  highlightSpecialChars(),
  syntaxHighlighting(colours),
  keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap]),
  EditorView.lineWrapping,
  look,
];

interface EditorProps {
  /** Another object starts the editor anew, even with the same text. */
  readonly start: { readonly text: Typed };
  readonly onChange: (text: Typed) => void;
  /** For Ctrl-S. */
  readonly onSave: () => void;
  readonly language?: () => Extension;
  readonly label?: string;
  readonly isReadOnly?: boolean;
}

export function Editor({ start, language = json, label = 'JSON', isReadOnly = false, ...handlers }: EditorProps) {
  const host = useRef<HTMLDivElement>(null);
  const latest = useRef({ ...handlers, label, isReadOnly });
  latest.current = { ...handlers, label, isReadOnly };
  useLayoutEffect(() => {
    const root = host.current!.shadowRoot ?? host.current!.attachShadow({ mode: 'open' });
    const save = () => {
      latest.current.onSave();
      return true;
    };
    const doc = String(start.text);
    const view = new EditorView({
      root,
      parent: root,
      doc,
      extensions: [
        extensions,
        doc.length <= colouredCharactersMax ? language() : [],
        EditorState.phrases.of(phrases()),
        // These read the latest properties: starting anew for another language or right would drop the typed text.
        EditorView.contentAttributes.of(() => ({ 'aria-label': latest.current.label, tabindex: '0' })),
        EditorState.changeFilter.of(() => !latest.current.isReadOnly),
        keymap.of([{ key: 'Mod-s', run: save }]),
        EditorView.updateListener.of(({ docChanged, state }) => {
          if (docChanged) latest.current.onChange(state.doc);
        }),
      ],
    });
    return () => view.destroy();
  }, [start, language]);
  return <div class="editor" ref={host} />;
}
