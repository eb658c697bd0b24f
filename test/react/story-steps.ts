/** The steps that hooks.test.ts draws and story-page.tsx takes. Numbers choose a database, an id or a place on the screen. */

export interface CardProps {
  readonly database: number;
  readonly id: number;
  readonly column: number;
  readonly keep: boolean;
}

export type Step =
  | { readonly kind: 'show'; readonly slot: number; readonly props: CardProps }
  | { readonly kind: 'hide' | 'type'; readonly slot: number }
  | { readonly kind: 'move' | 'attach'; readonly database: number; readonly id: number; readonly column: number }
  | { readonly kind: 'switch' }
  | { readonly kind: 'pause'; readonly ms: number };
