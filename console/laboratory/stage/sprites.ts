/** The pictures of messages. Each is drawn once, because copying pixels is much cheaper than drawing letters. */

import type { Arrow } from '../../diagram/chart.ts';
import { epochClass } from '../../diagram/epochs.ts';
import { shortened } from '../../diagram/plane.ts';

export type Look = 'flying' | 'lost' | 'chosen';

const lettersMax = 26;

/** `host` gives the colours and the font, and `density` the pixels for one unit of the stage. */
export function spritesOf(
  host: HTMLElement,
  { density, isTerse }: { density: number; isTerse: boolean },
): (arrow: Arrow, look: Look) => HTMLCanvasElement {
  const sprites = new Map<string, HTMLCanvasElement>();
  const palettes = new Map<string, Palette>();
  return (arrow, look) => {
    const label = isTerse ? arrow.label.replace(/^.*? · /, '') : arrow.label;
    const text = arrow.weight === 'quiet' && look !== 'chosen' ? '' : label;
    const classes = `lab-message lab-${look} lab-${arrow.weight ?? 'plain'} ${epochClass(arrow.epoch)}`;
    const key = `${classes} ${text}`;
    if (!sprites.has(key)) {
      if (!palettes.has(classes)) palettes.set(classes, paletteOf(host, classes));
      sprites.set(key, draw(look === 'lost' && text ? `✕ ${text}` : text, palettes.get(classes)!, density));
    }
    return sprites.get(key)!;
  };
}

type Palette = ReturnType<typeof paletteOf>;

/** A canvas knows no style sheet, so an element resolves the colours for it. */
function paletteOf(host: HTMLElement, classes: string) {
  const probe = host.appendChild(document.createElement('i'));
  probe.className = classes;
  const { color, backgroundColor, borderTopColor, fontFamily, fontSize } = getComputedStyle(probe);
  probe.remove();
  return { color, backgroundColor, borderTopColor, font: `600 ${fontSize} ${fontFamily}` };
}

function draw(whole: string, palette: Palette, density: number): HTMLCanvasElement {
  const text = shortened(whole, lettersMax);
  const sprite = document.createElement('canvas');
  const pen = sprite.getContext('2d')!;
  pen.font = palette.font;
  const [width, height] = text ? [pen.measureText(text).width + 18, 24] : [9, 9];
  sprite.width = Math.ceil(width * density);
  sprite.height = Math.ceil(height * density);
  pen.scale(density, density);
  pen.roundRect(1, 1, width - 2, height - 2, height);
  pen.fillStyle = palette.backgroundColor;
  pen.strokeStyle = palette.borderTopColor;
  pen.lineWidth = 1.5;
  pen.fill();
  pen.stroke();
  pen.font = palette.font;
  pen.fillStyle = palette.color;
  pen.textAlign = 'center';
  pen.fillText(text, width / 2, height / 2 + 4);
  return sprite;
}
