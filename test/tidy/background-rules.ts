import { example, type Rule } from './rule.ts';

/** The files that may set a timer for the common beat, each with its reason. */
const beating: Readonly<Record<string, string>> = {
  'src/core/runtime/background-task.ts': 'it is the task',
  'src/replication/leaderless/owners/liveness-monitor.ts':
    'the simulator runs it, and waits for no promise between two timers',
  'src/replication/peers/peer-stream.ts': 'the heartbeat of a socket neither waits nor fails',
};

export const oneKindOfTask: Rule = {
  name: 'recurring work runs on a BackgroundTask',
  why: 'each loop of its own has to get overlapping runs, lost wakes and closing right again',
  broken: [example('src/replication/log/repair.ts', "import { scheduleAlignedTimer } from '../runtime/beat.ts';")],
  allowed: [
    example('src/core/runtime/background-task.ts', "import { scheduleAlignedTimer } from './beat.ts';"),
    example('src/core/runtime/aligned-timer.test.ts', "import { scheduleAlignedTimer } from './beat.ts';"),
  ],
  find: (file) => {
    if (file.isTest || file.path in beating) return [];
    return file.nodes
      .filter(({ node }) => node.type === 'ImportSpecifier' && node.local.name === 'scheduleAlignedTimer')
      .map(({ node }) => ({ line: file.lineOf(node.start), message: 'give a task the pace `{ beatMs }`' }));
  },
};
