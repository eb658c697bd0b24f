/**
 * A token bucket, with which anti-entropy limits its bytes per second so that clients do not feel it. Tokens arrive steadily,
 * up to a burst. Work may begin as soon as there is any token; the next work then waits until the debt is paid.
 */

export interface TokenBucketRate {
  readonly tokensPerSecond: number;
  readonly burst: number;
}

export interface TokenBucket {
  readonly pace: TokenBucketRate;
  /** Below zero while expensive work is being paid back. */
  readonly tokens: number;
  /** Monotonic milliseconds. */
  readonly atMs: number;
}

export function createFullTokenBucket(pace: TokenBucketRate, nowMs: number): TokenBucket {
  return { pace, tokens: pace.burst, atMs: nowMs };
}

export function spendTokens(bucket: TokenBucket, cost: number, nowMs: number): TokenBucket {
  const { pace, tokens, atMs } = bucket;
  const earned = (Math.max(0, nowMs - atMs) * pace.tokensPerSecond) / 1_000;
  return { pace, tokens: Math.min(pace.burst, tokens + earned) - cost, atMs: Math.max(nowMs, atMs) };
}

/** Milliseconds until the next work may begin; 0 for now. */
export function tokenBucketWaitMs(bucket: TokenBucket, nowMs: number): number {
  const { tokens, pace } = spendTokens(bucket, 0, nowMs);
  return tokens >= 0 ? 0 : (-tokens * 1_000) / pace.tokensPerSecond;
}
