/** A pool that many members have passed through behaves like a young pool of the same size. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { decodePacket } from '../../wire/gossip/gossip.ts'
import { gossipCodec } from '../../wire/gossip/serf.ts'
import { LAN, type MemberlistConfig, SERF, WAN } from './config.ts'
import type { PacketMessage } from './messages.ts'
import { OUR_VSN } from './nodes.ts'
import { makeSerf, type SerfEffect, type SerfInput } from './serf.ts'

const alive = (Node: string, Incarnation = 1): PacketMessage => {
  const Meta = gossipCodec.encodeTags({})
  return { type: 'alive', Node, Incarnation, Addr: '10.0.1.1', Port: 8301, Meta, Vsn: OUR_VSN }
}
const dead = (Node: string, From: string): PacketMessage => ({ type: 'dead', Node, From, Incarnation: 1 })

/** A member with the peers `a` and `b`, which answer every ping. `departed` others have come and left, or died. */
function member(memberlist: MemberlistConfig, departed: number, how: 'left' | 'died') {
  const address = { host: '10.0.0.1', port: 8301 }
  const random = seededRandom(7)
  const serf = makeSerf({ name: 'me', address, tags: {}, memberlist, serf: SERF, codec: gossipCodec, random, now: 0 })
  let now = 0
  const step = (input: SerfInput) => serf.step(now, input)
  const receive = (...messages: PacketMessage[]) => step({ kind: 'packet', from: address, messages })
  function advance(ms: number) {
    const seen: { at: number; effect: SerfEffect; messages: PacketMessage[] }[] = []
    const end = now + ms
    while (now < end) {
      now = Math.min(end, Math.max(now, serf.wakeAt() ?? end))
      serf.step(now, { kind: 'tick' })
      for (const effect of serf.take()) {
        const messages = effect.kind === 'send' ? effect.parts.flatMap((part) => decodePacket(part).messages) : []
        seen.push({ at: now, effect, messages })
        for (const each of messages)
          if (each.type === 'ping') receive({ type: 'ackResp', SeqNo: each.SeqNo, Payload: null })
      }
    }
    return seen
  }
  receive(alive('a'), alive('b'))
  for (let i = 0; i < departed; i++) receive(alive(`gone-${i}`), dead(`gone-${i}`, how === 'left' ? `gone-${i}` : 'a'))
  return { serf, step, receive, advance, now: () => now }
}
type Member = ReturnType<typeof member>

const MEASURES: Record<string, (member: Member) => unknown> = {
  'the suspicion timeout'({ receive, advance, now }) {
    const start = now()
    receive({ type: 'suspect', Node: 'a', From: 'b', Incarnation: 1 })
    const isFailure = (effect: SerfEffect) =>
      effect.kind === 'member' && effect.event === 'failed' && effect.member.name === 'a'
    return Math.round(advance(600_000).find(({ effect }) => isFailure(effect))!.at - start)
  },
  'the retransmits of memberlist and Serf'({ receive, step, advance }) {
    advance(300_000)
    receive(alive('a', 2))
    step({ kind: 'query', ticket: 1, name: 'who', payload: null, wantAcks: false })
    return advance(60_000)
      .flatMap(({ messages }) => messages.map(({ type }) => type))
      .filter((type) => type !== 'ping')
      .sort()
  },
  'the interval and size of push/pull'({ advance }) {
    advance(300_000)
    const exchanges = advance(1_200_000).flatMap(({ at, effect }) =>
      effect.kind === 'open-stream' && effect.message.type === 'pushPull' && !effect.message.Join
        ? { at, nodes: effect.message.nodes.length }
        : [],
    )
    const gaps = exchanges.slice(1).map(({ at }, i) => Math.round(at - exchanges[i]!.at))
    return [Math.min(...gaps), exchanges[0]!.nodes]
  },
  'the timeout of a query'({ step, advance, now }) {
    const start = now()
    step({ kind: 'query', ticket: 1, name: 'who', payload: null, wantAcks: false })
    return Math.round(advance(60_000).find(({ effect }) => effect.kind === 'done')!.at - start)
  },
  'the size that the agent scales by': ({ serf }) => serf.roster.upCount,
}

for (const [pool, config] of Object.entries({ LAN, WAN })) {
  suite(`in the ${pool}, departed members do not change`, () => {
    for (const [name, measure] of Object.entries(MEASURES)) {
      test(name, () => {
        const young = measure(member(config, 0, 'left'))
        for (const how of ['left', 'died'] as const) assert.deepEqual(measure(member(config, 120, how)), young, how)
      })
    }
  })
}

test('a stale alive message only asks a member that left to refute, and a newer one brings it back', () => {
  const { serf, receive, advance } = member(LAN, 1, 'left')
  advance(120_000)
  receive(alive('gone-0'))
  receive(alive('gone-0'))
  assert.equal(serf.roster.upCount, 3)
  const sent = advance(1).filter(({ effect }) => effect.kind === 'send' && effect.to.name === 'gone-0')
  assert.deepEqual(
    sent.flatMap(({ messages }) => messages),
    [{ type: 'suspect', Node: 'gone-0', From: 'me', Incarnation: 1 }],
  )
  receive(alive('gone-0', 2))
  assert.equal(serf.roster.upCount, 4)
  const probed = advance(10_000).flatMap(({ messages }) => messages.filter((each) => each.type === 'ping'))
  assert.ok(probed.some(({ Node }) => Node === 'gone-0'))
})

test('members that failed long ago do not delay the reconnect to one that has just failed', () => {
  const { receive, advance } = member(LAN, 1000, 'died')
  advance(1000)
  receive(dead('a', 'b'))
  const isTried = ({ effect }: { effect: SerfEffect }) => effect.kind === 'open-stream' && effect.to.name === 'a'
  assert.ok(advance(20 * SERF.reconnectIntervalMs).some(isTried))
})
