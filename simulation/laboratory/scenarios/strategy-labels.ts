import type { BilingualText } from '../run.ts';
import type { LabSetup } from '../setup.ts';

export const strategyLabels: Readonly<Record<LabSetup['strategy'], BilingualText>> = {
  'single-leader': { en: 'Single-leader', ko: '단일 리더' },
  'multi-leader': { en: 'Multi-leader', ko: '다중 리더' },
  leaderless: { en: 'Leaderless', ko: '리더 없음' },
};
