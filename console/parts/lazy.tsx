import type { FunctionComponent } from 'preact';
import { dictionary } from '../../examples/shared/language.ts';
import { askedNode, servingNode } from '../api/nodes.ts';
import { useAnswer } from './answers.ts';
import { Loading } from './listing.tsx';
import { Problem } from './problem.tsx';

const words = dictionary({
  en: {
    missing: 'This part of the console did not load. Its node has stopped, or has a new version.',
  },
  ko: {
    missing: '콘솔의 이 부분을 불러오지 못했습니다. 노드가 멈췄거나 버전이 바뀌었습니다.',
  },
});

/** A component whose code loads when it is first shown. */
export function lazy<P extends object>(load: () => Promise<FunctionComponent<P>>): FunctionComponent<P> {
  let Loaded: FunctionComponent<P> | undefined;
  return function Lazy(props) {
    const { error } = useAnswer(async () => {
      Loaded = await load();
    }, []);
    if (Loaded) return <Loaded {...props} />;
    if (error) return <Problem of={{ error: new Error(words().missing, { cause: error }), reload }} />;
    return <Loading />;
  };
}

/** Browsers remember a failed import, and take scripts from the serving node alone. */
function reload(): void {
  if (askedNode.value === servingNode) location.reload();
  else location.assign(`${askedNode.value}_console/${location.hash}`);
}
