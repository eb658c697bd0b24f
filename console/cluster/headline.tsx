/** The sentence above every page. */

import { computed } from '@preact/signals';
import { CircleCheck, OctagonAlert, TriangleAlert } from 'lucide-preact';
import { useEffect } from 'preact/hooks';
import { dictionary } from '../../examples/shared/language.ts';
import { englishClusterHealthTexts } from '../../src/core/overview/health-messages.ts';
import { koreanClusterHealthTexts } from '../../src/core/overview/health-messages-korean.ts';
import { type ClusterHealthSummary, summarizeClusterHealth } from '../../src/core/overview/health-summary.ts';
import { hasStatus } from '../api/requests.ts';
import { untilSignedIn } from '../api/session.ts';
import { timeBefore } from './times.ts';
import { failure, overview, watchCluster } from './watch.ts';
import { words } from './words.ts';
import './headline.css';

const sentences = dictionary({ en: englishClusterHealthTexts, ko: koreanClusterHealthTexts });
const icons = { good: CircleCheck, warn: TriangleAlert, bad: OctagonAlert };

export const healthSummary = computed((): ClusterHealthSummary | undefined => {
  const error = failure.value;
  if (error === undefined) return overview.value && summarizeClusterHealth(overview.value, sentences(), timeBefore);
  const unknown = summarizeClusterHealth(undefined, sentences(), timeBefore);
  if (hasStatus(error, 401)) return { ...unknown, what: words().signedOut, action: '' };
  if (!hasStatus(error, 0)) return { ...unknown, what: words().noOverview, action: error.message };
  return overview.value ? { ...unknown, what: words().lost(overview.value.node, timeBefore(0)) } : unknown;
});

/** The beginning of the tab's title while something is wrong. */
export const warning = computed(() => {
  const { tone = 'good', what } = healthSummary.value ?? {};
  return tone !== 'good' && `${tone === 'bad' ? '⛔' : '⚠️'} ${what}`;
});

export function Headline() {
  useEffect(watchCluster, []);
  const { action = '', cause, effect, tone, what = words().asking } = healthSummary.value ?? {};
  const Icon = tone && icons[tone];
  return (
    <div class={`headline ${tone ?? ''}`}>
      {Icon && <Icon aria-hidden="true" />}
      <p aria-live="polite" aria-atomic="true">
        <strong>{what}</strong> {effect}{' '}
        <span>
          <WithCommands text={action} /> {failure.value && <WaysOut />}
          {(cause === 'replications' || cause === 'missingDocuments') && <FailingReplications />}
        </span>
      </p>
    </div>
  );
}

export function WithCommands({ text }: { readonly text: string }) {
  return <>{text.split('`').map((part, at) => (at % 2 === 1 ? <code key={part}>{part}</code> : part))}</>;
}

/** Every node shows the lasting replications, but only its own requests. */
function FailingReplications() {
  const { node: asked, nodes = [] } = overview.value ?? {};
  return (
    <>
      {nodes
        .filter(({ health }) => health?.failing_replications || health?.missing_documents)
        .map(({ name, url }) => (
          <a key={name} href={`${name === asked ? '' : `${url}/_console/`}#/replications`}>
            {words().replicationsOf(name)}
          </a>
        ))}
    </>
  );
}

/** The rules of browsers may keep this page from nodes that run well. */
function WaysOut() {
  if (hasStatus(failure.value, 401)) {
    return (
      <button type="button" onClick={untilSignedIn}>
        {words().signIn}
      </button>
    );
  }
  const others = overview.value?.nodes.filter(({ name, url }) => url && name !== overview.value?.node);
  return (
    <>
      {others?.map(({ name, url }) => (
        <a key={name} href={`${url}/_console/`}>
          {words().consoleOf(name)}
        </a>
      ))}
    </>
  );
}
