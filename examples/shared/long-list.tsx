/** Draws the first rows of a list, and more when the person scrolls near their end. */

import type { ComponentChild } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

const step = 40;
const rowsAhead = 10;

export function LongList<T>({
  items,
  children,
}: {
  items: readonly T[];
  children: (item: T) => ComponentChild;
}) {
  const list = useRef<HTMLUListElement>(null);
  const [count, setCount] = useState(step);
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
