import { Bar } from '../shell/bar.tsx';

export function Laboratory() {
  return <Bar />;
}
