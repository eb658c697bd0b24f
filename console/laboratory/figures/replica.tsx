/** A node or a phone: its role, its data, its faults, and the two switches that people reach for first. */

import { Clock, Mail, MapPin, Plane, Plug, Power, Smartphone, Snail, Unplug, Wifi } from 'lucide-preact';
import { epochClass, roleSymbol } from '../../diagram/epochs.ts';
import { isCutOff } from '../experiment/bands.ts';
import { listOf, nameOf } from '../experiment/names.ts';
import {
  actionText,
  factsOf,
  roleText,
  shownRole,
  skewText,
  terms,
  verbs,
  verdictText,
} from '../experiment/sentences.ts';
import { facingRegions } from '../stage/seats.ts';
import { IconButton } from '../theatre/icon-button.tsx';
import { Documents, Log } from './contents.tsx';
import { Bubble, type FigureProps } from './person.tsx';

export function ReplicaFigure(props: FigureProps) {
  const { experiment, state, place } = props;
  const node = state.nodes[place.name]!;
  const name = nameOf(place.name);
  const region = facingRegions(experiment.story.setup.places).length === 0 && place.region;
  const role = shownRole(node);
  const epoch = node.log && node.status !== 'down' ? node.epoch : undefined;
  return (
    <section aria-label={name}>
      <div class={`lab-replica ${epochClass(epoch)}`} data-plug data-role={role} data-kind={place.kind}>
        <header>
          {place.kind === 'phone' && <Smartphone aria-hidden="true" />}
          <b>{name}</b>
          {role !== 'phone' && (
            <span>
              <span aria-hidden="true">{roleSymbol(role)}</span> {roleText(node)}
            </span>
          )}
        </header>
        <button type="button" class="lab-contents" onClick={() => experiment.explain(node.event)}>
          <span class="unseen">{`${name}: ${factsOf(node).join('; ')}`}</span>
          <span class="lab-drawn" aria-hidden="true">
            {node.documents.length === 0 && !node.log?.length && <small>{terms().empty}</small>}
            {node.log && <Log cells={node.log} />}
            <Documents documents={node.documents} colours={experiment.colours.value} />
            {node.digests && (
              <span class="lab-document">
                <small>{terms().digests}</small> <code>{node.digests.join(' ')}</code>
              </span>
            )}
            {node.odd && <span class={node.odd.length > 0 ? 'lab-tag' : undefined}>{verdictText(node.odd)}</span>}
            {node.kept.length > 0 && (
              <span class="lab-tag">
                <Mail /> {terms().kept}: {listOf([...new Set(node.kept)])}
              </span>
            )}
          </span>
        </button>
        <footer>
          <span>
            {Boolean(epoch) && (
              <b>
                {terms().epoch} {epoch}
              </b>
            )}
            {region && (
              <span class="lab-city">
                <MapPin aria-hidden="true" /> {nameOf(region)}
              </span>
            )}
            {node.sources && <span>← {listOf(node.sources) || terms().nothing}</span>}
            <Conditions {...props} />
          </span>
          <Switches {...props} />
        </footer>
      </div>
      <Bubble {...props} />
    </section>
  );
}

function Conditions({ state, place: { name } }: FigureProps) {
  const [slowMs, skew] = [state.slowMs[name], state.skews[name]];
  const cuts = state.cuts.filter(({ from }) => from === name);
  return (
    <>
      {Boolean(slowMs) && (
        <span class="lab-tag">
          <Snail role="img" aria-label={verbs().slow} /> +{slowMs} ms
        </span>
      )}
      {skew && (skew.ms !== 0 || skew.percent !== 100) && (
        <span class="lab-tag">
          <Clock role="img" aria-label={verbs().skew} /> {skewText(skew)}
        </span>
      )}
      <span class="unseen">{cuts.map((cut) => actionText({ kind: 'cut', isOneWay: true, ...cut })).join(', ')}</span>
    </>
  );
}

function Switches({ experiment, state, place }: FigureProps) {
  const isPhone = place.kind === 'phone';
  const icons = {
    kill: Power,
    restart: Power,
    isolate: isPhone ? Wifi : Unplug,
    rejoin: isPhone ? Plane : Plug,
  };
  const button = (kind: keyof typeof icons) => (
    <IconButton
      icon={icons[kind]}
      label={`${verbs()[kind]}: ${nameOf(place.name)}`}
      onClick={() => experiment.act({ kind, node: place.name })}
    />
  );
  return (
    <>
      {button(isCutOff(experiment.run.value, state, place.name) ? 'rejoin' : 'isolate')}
      {!isPhone && button(state.nodes[place.name]!.status === 'down' ? 'restart' : 'kill')}
    </>
  );
}
