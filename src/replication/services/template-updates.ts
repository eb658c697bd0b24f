/** The interface by which HTTP learns which databases of a template change; cluster/template-updates.ts implements it. */

export interface TemplateUpdatesService {
  /** Calls back when {@link TemplateWatch.take} may have more. */
  watch(template: string, onChange: () => void): TemplateWatch;
}

export interface TemplateWatch {
  /** All databases of the template at first, and then those that have changed since the last call. */
  take(): Promise<readonly TemplateDatabaseState[]>;
  close(): void;
}

export type TemplateDatabaseState =
  | { readonly kind: 'end'; readonly name: string; readonly sequence: string }
  | { readonly kind: 'exists' | 'gone'; readonly name: string };
