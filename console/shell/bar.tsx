import type { ComponentChildren } from 'preact';
import { chooseLanguage, language } from '../../examples/shared/language.ts';
import icon from '../icon.svg';

interface BarProps {
  readonly children?: ComponentChildren;
  /** They stand at the right end. */
  readonly actions?: ComponentChildren;
}

/** The top of the console and of the laboratory. */
export function Bar({ children, actions }: BarProps) {
  const other = language.value === 'en' ? 'ko' : 'en';
  return (
    <header class="bar">
      <a class="brand" href="#/">
        <img src={icon} alt="" width={24} height={24} /> Tercet
      </a>
      {children}
      <div class="actions">
        {actions}
        <button type="button" class="plain" lang={other} onClick={() => chooseLanguage(other)}>
          {other === 'ko' ? '한국어' : 'English'}
        </button>
      </div>
    </header>
  );
}
