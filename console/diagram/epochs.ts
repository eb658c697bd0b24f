/** Colours of epochs, and symbols and names of roles. A colour never stands alone: its number or word is beside it. */

import { dictionary } from '../../examples/shared/language.ts';
import './epochs.css';

const colours = 5;

/** A class that sets `--epoch`, `--on-epoch` and `--epoch-tint`. It is grey before the first epoch. */
export function epochClass(epoch: number | undefined): string {
  return epoch ? `epoch epoch-${((epoch - 1) % colours) + 1}` : 'epoch';
}

const symbols: Readonly<Record<string, string>> = {
  leader: '★',
  follower: '●',
  candidate: '▲',
  pre_candidate: '△',
  learner: '○',
  witness: '◇',
  off: '✕',
  paused: '‖',
};

const names = dictionary<Readonly<Record<string, string>>>({
  en: { pre_candidate: 'pre-candidate', off: 'down' },
  ko: {
    leader: '리더',
    follower: '팔로워',
    candidate: '후보',
    pre_candidate: '예비 후보',
    learner: '러너',
    witness: '위트니스',
    off: '꺼짐',
    paused: '멈춤',
  },
});

export const roleSymbol = (role: string): string => symbols[role] ?? '';
export const roleName = (role: string): string => names()[role] ?? role;
