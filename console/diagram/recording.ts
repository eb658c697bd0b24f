/** A chart in a link. The laboratory plays it without a session, also after the nodes have forgotten the trace. */

import type { Chart } from './chart.ts';

export function recordingLink(chart: Chart): string {
  return `#lab?${new URLSearchParams({ recording: JSON.stringify(chart) })}`;
}

const incident = { id: 'number', at: 'number', label: 'string' };
const shapes = {
  lanes: { countMax: 64, fields: { name: 'string', label: 'string' } },
  arrows: { countMax: 2_000, fields: { ...incident, from: 'lane', to: 'lane', endsAt: 'number' } },
  marks: { countMax: 2_000, fields: { ...incident, lane: 'lane' } },
  bands: { countMax: 2_000, fields: { lane: 'lane', from: 'number', to: 'number', kind: 'string' } },
};

/** Reads the `recording` of a link, and throws if it is not a chart. */
export function parseRecording(text: string): Chart {
  const chart = parseJson(text);
  const fits = (value: unknown, type: string) =>
    type === 'lane' ? (chart as Chart).lanes.some(({ name }) => name === value) : typeof value === type;
  for (const [name, { countMax, fields }] of Object.entries(shapes)) {
    const items = chart?.[name];
    if (!Array.isArray(items) || items.length > countMax) {
      throw new Error(`The ${name} of a recording must be a list of at most ${countMax}.`);
    }
    for (const [field, type] of Object.entries(fields)) {
      if (items.every((item) => fits(item?.[field], type))) continue;
      throw new Error(`In the ${name} of a recording, "${field}" must be a ${type}.`);
    }
  }
  if ((chart as Chart).bands.some(({ label = '' }) => !fits(label, 'string'))) {
    throw new Error('In the bands of a recording, "label" must be a string.');
  }
  if (!Number.isFinite(chart.from) || !Number.isFinite(chart.to) || chart.from >= chart.to) {
    throw new Error('A recording must begin before it ends.');
  }
  return chart;
}

function parseJson(text: string) {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new Error('The recording is incomplete. Some programs cut long links short.', { cause });
  }
}
