import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { gossipCodec } from '../../wire/gossip/serf.ts'
import { LAN, SERF } from './config.ts'
import { OUR_VSN } from './nodes.ts'
import { makeSerf } from './serf.ts'

test('a rejoin goes on after a peer that has forgotten the pool too', () => {
  const names = ['restarted', 'a', 'b', 'c', 'd']
  const portOf = (name: string) => 2 + names.indexOf(name)
  const serf = makeSerf({
    name: 'me',
    address: { host: '127.0.0.1', port: 1 },
    tags: { role: 'consul' },
    memberlist: LAN,
    serf: SERF,
    codec: gossipCodec,
    random: seededRandom(1),
    now: 0,
  })
  function reply(known: string[]): void {
    const { id } = serf.take().find((effect) => effect.kind === 'open-stream')!
    const nodes = known.map((Name) => {
      return { Name, Addr: '127.0.0.1', Port: portOf(Name), Meta: null, Incarnation: 1, State: 0, Vsn: OUR_VSN }
    })
    const message = { type: 'pushPull' as const, Join: true, nodes, userState: new Uint8Array() }
    serf.step(0, { kind: 'stream-reply', id, message })
  }
  const previous = names.map((name) => ({ name, text: name, address: { host: '127.0.0.1', port: portOf(name) } }))
  serf.step(0, { kind: 'rejoin', previous })
  reply(['restarted'])
  reply(['a', 'b', 'c'])
  assert.ok(!serf.take().some((effect) => effect.kind === 'open-stream'))
})
