/**
 * Names the three replication strategies (single-leader, multi-leader, leaderless) and their traits, for all code that
 * treats databases differently by strategy.
 *
 * The folder with its name says how a strategy replicates. Other code does not compare names: it asks for a trait from here, or
 * for the settings that it needs (`replication.ack`, `replication.settings`). So it also fits a strategy that comes later.
 */

interface StrategyTraits {
  /** The cluster's log carries the content: all replicas apply the same entries, and count alike. */
  readonly isLogged: boolean;
  /** Each node writes into a replica of its own, and pulls the changes of the others from their databases of the same name. */
  readonly isPulled: boolean;
}

const strategies = {
  'multi-leader': { isLogged: false, isPulled: true },
  'single-leader': { isLogged: true, isPulled: false },
  leaderless: { isLogged: false, isPulled: false },
} as const satisfies Readonly<Record<string, StrategyTraits>>;

export type ReplicationStrategyName = keyof typeof strategies;

export const replicationStrategyNames = Object.keys(strategies) as readonly ReplicationStrategyName[];

interface Replicated {
  readonly strategy: ReplicationStrategyName;
}

type StrategyWith<Trait extends keyof StrategyTraits> = {
  [Name in ReplicationStrategyName]: (typeof strategies)[Name][Trait] extends true ? Name : never;
}[ReplicationStrategyName];

export function usesLogReplication<Any extends Replicated>(
  replication: Any,
): replication is Any & { readonly strategy: StrategyWith<'isLogged'> } {
  return strategies[replication.strategy].isLogged;
}

export function usesPullReplication<Any extends Replicated>(
  replication: Any,
): replication is Any & { readonly strategy: StrategyWith<'isPulled'> } {
  return strategies[replication.strategy].isPulled;
}
