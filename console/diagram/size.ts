import type { RefObject } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';

/** The inner size of an element, for drawings whose letters must not grow and shrink with them. */
export function useSize(element: RefObject<HTMLElement | null>): {
  readonly width: number;
  readonly height: number;
} {
  const [size, setSize] = useState({ width: 0, height: 0 });
  useLayoutEffect(() => {
    const observed = element.current!;
    let frame = 0;
    const measure = () => setSize({ width: observed.clientWidth, height: observed.clientHeight });
    // A new width may change the height, and browsers report an error if that happens within the observer.
    const observer = new ResizeObserver(() => {
      frame = requestAnimationFrame(measure);
    });
    measure();
    observer.observe(observed);
    return () => {
      observer.disconnect();
      cancelAnimationFrame(frame);
    };
  }, [element]);
  return size;
}
