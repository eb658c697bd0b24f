/** Draws the first rows of a list, and more when the person scrolls near their end. */

import type { ComponentChild } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';

const step = 40;
const rowsAhead = 10;

export function LongList<T>({
  items,
  first = 0,
  children,
}: {
  items: readonly T[];
  /** The list opens scrolled to this row. */
  first?: number;
  children: (item: T) => ComponentChild;
}) {
  const list = useRef<HTMLUListElement>(null);
  const [count, setCount] = useState(first + step);
  useLayoutEffect(() => {
    if (first > 0) list.current!.children[first]?.scrollIntoView();
  }, []);
  useEffect(() => {
    if (count >= items.length) return;
    const observer = new IntersectionObserver((rows) => {
      if (rows.some((row) => row.isIntersecting)) setCount(count + step);
    });
    for (const row of [...list.current!.children].slice(-rowsAhead)) observer.observe(row);
    return () => observer.disconnect();
  }, [count, items]);
  return <ul ref={list}>{items.slice(0, count).map(children)}</ul>;
}
