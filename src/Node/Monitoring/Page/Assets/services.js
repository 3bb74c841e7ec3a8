// Services, with the host and the state of each.
import { h } from './dom.js';
import { count } from './format.js';
import { command, prose, status } from './parts.js';

const tones = {
  running: 'good', starting: 'busy', stopping: 'busy', paused: 'warning', failed: 'critical', stopped: 'idle',
};

function service({ name, state, node, address, volumes, problem, spares }) {
  const spare = spares.filter(one => !one.problem).length;
  return h('li', { key: name },
    h('strong', {}, name), status(tones[state] ?? 'unknown', state),
    h('div', {},
      h('p', {}, node && `On node ${node}${address ? `, at ${address}` : ''}. `,
        `Volumes: ${volumes.map(one => one.volume).join(', ')}.`, problem && [' ', prose(problem)]),
      node && (problem || spare === 0) && command(`qublk service explain ${name}`)),
    node && (spare > 0 ? h('span', { class: 'dim' }, count(spare, 'spare node'))
      : status('warning', 'no spare node')));
}

export function servicesView(services) {
  return h('ol', { class: 'card rows services' }, services.map(service));
}
