import { isAdmin, person, untilSignedIn } from '../api/session.ts';
import { ClusterPage } from '../cluster/cluster-page.tsx';
import { Headline } from '../cluster/headline.tsx';
import { useAnswer } from '../parts/answers.ts';
import { lazy } from '../parts/lazy.tsx';
import { Problem } from '../parts/problem.tsx';
import { Account, SignIn, whoAsks } from './account.tsx';
import { Bar } from './bar.tsx';
import { place } from './place.ts';

const TracePage = lazy(async () => (await import('../trace/trace-page.tsx')).TracePage);

async function meetPerson(): Promise<void> {
  person.value = await whoAsks();
  if (person.value.name === null && !isAdmin.value) await untilSignedIn();
}

export function Shell() {
  const meeting = useAnswer(meetPerson, []);
  const Page = place.value.page === 'trace' ? TracePage : ClusterPage;
  return (
    <>
      <Bar actions={<Account />} />
      <main class="console" tabIndex={-1}>
        {isAdmin.value && <Headline />}
        <div class="page">
          <Problem of={meeting} />
          {isAdmin.value && <Page />}
        </div>
      </main>
      <SignIn />
    </>
  );
}
