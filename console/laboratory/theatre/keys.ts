import { useLayoutEffect } from 'preact/hooks';
import type { Player } from './player.ts';

/** Space plays, arrows step, digits go to chapters and Escape closes the causes, unless the focused control needs the key. */
export function useKeys(player: Player): void {
  useLayoutEffect(() => {
    const listen = (event: KeyboardEvent) => {
      const command = commandOf(player, event);
      if (!command) return;
      event.preventDefault();
      command();
    };
    addEventListener('keydown', listen);
    return () => removeEventListener('keydown', listen);
  }, [player]);
}

function commandOf(player: Player, event: KeyboardEvent): (() => void) | undefined {
  const target = event.target as Element;
  if (event.altKey || event.ctrlKey || event.metaKey) return undefined;
  if (target.matches('select, input:not(.lab-slider input), dialog *')) return undefined;
  if (event.key === 'Escape') return () => player.choose(undefined);
  if (event.key === ' ') return target.matches('button, summary') ? undefined : () => player.toggle();
  if (event.key === 'ArrowRight') return () => player.step(1);
  if (event.key === 'ArrowLeft') return () => player.step(-1);
  const stop = player.stops.value[Number(event.key) - 1];
  return stop && (() => player.seek(stop.at));
}
