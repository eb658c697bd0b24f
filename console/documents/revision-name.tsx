import { shownTime } from '../parts/figures.ts';

export interface Authored {
  readonly rev: string;
  readonly node?: string;
  readonly region?: string;
  readonly user?: string;
  readonly time?: string;
}

export function shortRevision(rev: string): string {
  return rev.slice(0, rev.indexOf('-') + 8);
}

export function RevisionName({ rev }: { readonly rev: string }) {
  return (
    <code class="revision" title={rev}>
      {shortRevision(rev)}
    </code>
  );
}

export function shownAuthor({ user, node, region, time }: Authored): string {
  return [user, node, region !== node && region, time && shownTime(time)].filter(Boolean).join(' · ');
}
