// This module shows the gossip key: its age, the hosts that use it, and the keeper that rotates it.

import {h} from './dom.js';
import {count, listNames, plural} from './format.js';
import {age, card, empty, facts, hostLink, note} from './parts.js';

export function keyCard({key}) {
  if (!key.epoch) return card('key', 'Gossip key', null, note(key.note) || empty('The agent has no key yet.'));
  const unconfirmed = key.unconfirmed ?? [];
  return card(
    'key',
    'Gossip key',
    h('span.soft', `Key ${key.epoch}`),
    facts([
      ['Created', age(key.created)],
      ['Used by', `${count(key.hosts - unconfirmed.length)} of ${plural(key.hosts, 'host')}`],
      ['Acting keeper', key.keeper ? hostLink(key.keeper) : h('span.bad', 'none')],
    ]),
    unconfirmed.length > 0 && h('p.note', `Not confirmed on ${listNames(unconfirmed)}.`),
  );
}
