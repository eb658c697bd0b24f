import type { FunctionComponent } from 'preact';
import { dictionary } from '../../examples/shared/language.ts';
import { askedNode, reloadConsole, servingNode } from '../api/nodes.ts';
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
      Loaded = await load().catch(goOnElsewhere);
    }, []);
    if (Loaded) return <Loaded {...props} />;
    if (error) return <Problem of={{ error: new Error(words().missing, { cause: error }), reload: reloadConsole }} />;
    return <Loading />;
  };
}

/** The content policy allows scripts of the serving node alone, so the whole page moves to another node. */
async function goOnElsewhere(error: unknown): Promise<never> {
  if (askedNode.value !== servingNode) reloadConsole();
  throw error;
}
