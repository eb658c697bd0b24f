/** The plan of `tercet push`: what the parts of a config file would change in a cluster. */

import type { RunningNodeClient } from '../admin/running-node-client.ts';

export interface PushContext {
  readonly node: RunningNodeClient;
  /** Whether existing databases may get another strategy. */
  readonly maySwitch?: boolean;
  /** Whether the file may replace that of a later version, or of another app. */
  readonly isForced?: boolean;
}

interface Described {
  /** An order, such as `create the template list`. */
  readonly title: string;
  readonly differences?: readonly string[];
}

export type PlanEntry =
  | (Described & { readonly kind: 'change'; apply(): Promise<unknown> })
  | (Described & {
      readonly kind: 'databases';
      readonly names: readonly string[];
      readonly concurrency: number;
      apply(name: string): Promise<unknown>;
    })
  /** Databases that keep another strategy than the file names. */
  | (Described & { readonly kind: 'unswitched' })
  | (Described & { readonly kind: 'note' });
