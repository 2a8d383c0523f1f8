/** Tests Serf pools on a simulated network: join, failure, leave, events, queries and name conflicts. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { gossipCodec } from '../../wire/gossip/serf.ts'
import { encodeStream, StreamReader } from '../../wire/gossip/stream.ts'
import { LAN, SERF } from './config.ts'
import { GossipKeyring, makeSerf } from './serf.ts'
import { type SimMember, type SimOptions, Simulation, view } from './simulation.suite.ts'

const text = (value: string) => new TextEncoder().encode(value)

/** A pool of `size` members that all know each other. */
function pool(size: number, options: Partial<SimOptions> = {}): { sim: Simulation; all: SimMember[] } {
  const sim = new Simulation({ seed: 1, ...options })
  const all = Array.from({ length: size }, (_, i) => sim.add(`n${i}`))
  for (const member of all.slice(1)) sim.join(member, all[0]!)
  assert.notEqual(
    sim.run(60_000, () => all.every((member) => member.serf.members().length === size)),
    -1,
  )
  return { sim, all }
}

const sees = (member: SimMember, name: string) => member.serf.member(name)?.status

suite('serf', () => {
  test('a single member needs no timer', () => {
    const sim = new Simulation({ seed: 1 })
    const lone = sim.add('a')
    assert.equal(lone.serf.wakeAt(), null)
    assert.deepEqual(view(lone), { alive: ['a'] })
    assert.deepEqual(
      lone.events.map(({ text }) => text),
      ['join a'],
    )
  })

  test('a member that dies is marked failed everywhere, and alive again when it rejoins', () => {
    const { sim, all } = pool(5)
    sim.kill(all[4]!)
    const rest = all.slice(0, 4)
    assert.notEqual(
      sim.run(60_000, () => rest.every((member) => sees(member, 'n4') === 'failed')),
      -1,
    )
    sim.restart(all[4]!)
    sim.join(all[4]!, all[0]!)
    assert.notEqual(
      sim.run(60_000, () => all.every((member) => sees(member, 'n4') === 'alive')),
      -1,
    )
    const events = rest[0]!.events.filter(({ text }) => text.endsWith('n4')).map(({ text }) => text)
    assert.deepEqual(events, ['join n4', 'failed n4', 'join n4'])
  })

  test('a member has left, not failed, if a push/pull overtakes its leave intent', () => {
    for (let seed = 1; seed <= 10; seed++) {
      const { sim, all } = pool(2, { seed })
      const [staying, leaving] = all as [SimMember, SimMember]
      sim.inject(leaving, { kind: 'leave', ticket: sim.ticket() })
      sim.join(staying, leaving)
      const departures = () => staying.events.map(({ text }) => text).filter((text) => !text.startsWith('join'))
      sim.run(20_000, () => departures().length > 0)
      assert.deepEqual(departures(), ['leave n1'], `seed ${seed}`)
    }
  })

  test('a member that left and rejoins is immediately alive to the nodes that it joins, even without gossip', () => {
    const { sim, all } = pool(4)
    const [first, second, third, restarted] = all as [SimMember, SimMember, SimMember, SimMember]
    const ticket = sim.ticket()
    sim.inject(restarted, { kind: 'leave', ticket })
    sim.run(20_000, () => restarted.effects.some((effect) => effect.kind === 'done' && effect.ticket === ticket))
    sim.kill(restarted)
    assert.deepEqual(
      [first, second, third].map((member) => sees(member, 'n3')),
      ['left', 'left', 'left'],
    )
    sim.loss = 1
    sim.restart(restarted)
    const addresses = [first.address, second.address]
    sim.inject(restarted, { kind: 'join', ticket: sim.ticket(), addresses, ignoreOldEvents: true })
    // Only streams work, and it is long before the first periodic push/pull.
    sim.run(100)
    assert.deepEqual(
      [first, second, third].map((member) => sees(member, 'n3')),
      ['alive', 'alive', 'left'],
    )
  })

  test("a node that has a member's join intent but not its alive message does not spread the old leave", () => {
    const { sim, all } = pool(3)
    const [knowing, late, restarted] = all as [SimMember, SimMember, SimMember]
    const ticket = sim.ticket()
    sim.inject(restarted, { kind: 'leave', ticket })
    sim.run(20_000, () => restarted.effects.some((effect) => effect.kind === 'done' && effect.ticket === ticket))
    sim.kill(restarted)
    sim.loss = 1
    sim.restart(restarted)
    sim.join(restarted, knowing)
    sim.run(100)
    assert.deepEqual(
      [knowing, late].map((member) => sees(member, 'n2')),
      ['alive', 'left'],
    )
    const LTime = restarted.serf.clocks().member
    const body = gossipCodec.encodeSerf({ type: 'join', LTime, Node: 'n2' })
    sim.inject(late, { kind: 'packet', from: restarted.address, messages: [{ type: 'user', body }] })
    assert.equal(sees(late, 'n2'), 'left')
    sim.join(late, knowing)
    sim.run(100)
    assert.deepEqual(
      [knowing, late].map((member) => sees(member, 'n2')),
      ['alive', 'alive'],
    )
  })

  test('a graceful leave is never seen as a failure', () => {
    const { sim, all } = pool(5)
    const ticket = sim.ticket()
    sim.inject(all[2]!, { kind: 'leave', ticket })
    const done = sim.run(20_000, () =>
      all[2]!.effects.some((effect) => effect.kind === 'done' && effect.ticket === ticket),
    )
    assert.notEqual(done, -1)
    sim.kill(all[2]!)
    sim.run(30_000)
    for (const member of all) {
      if (member === all[2]) continue
      assert.equal(sees(member, 'n2'), 'left')
      assert.ok(!member.events.some(({ text }) => text === 'failed n2'))
    }
  })

  test('a single member leaves immediately', () => {
    const sim = new Simulation({ seed: 1 })
    const lone = sim.add('a')
    sim.inject(lone, { kind: 'leave', ticket: 7 })
    assert.deepEqual(lone.effects, [{ kind: 'done', ticket: 7, joined: 0 }])
    assert.deepEqual(view(lone), { left: ['a'] })
  })

  test('force-leave turns failed into left everywhere, and prune removes the member', () => {
    const { sim, all } = pool(4)
    for (const [name, prune] of [
      ['n3', false],
      ['n2', true],
    ] as const) {
      sim.kill(sim.get(name))
      sim.run(60_000, () => all.every((member) => !member.up || sees(member, name) === 'failed'))
      sim.inject(all[0]!, { kind: 'force-leave', ticket: sim.ticket(), name, prune })
      sim.run(5000)
      for (const member of all) if (member.up) assert.equal(sees(member, name), prune ? undefined : 'left')
    }
    assert.ok(all[1]!.events.some(({ text }) => text === 'reap n2'))
  })

  test('force-leave works at a member that missed the last join intent', () => {
    const { sim, all } = pool(3)
    const [uninformed, informed, failed] = all as [SimMember, SimMember, SimMember]
    sim.kill(failed)
    sim.run(60_000, () => [uninformed, informed].every((member) => sees(member, 'n2') === 'failed'))
    const LTime = Number(uninformed.serf.stats().member_time) + 3
    const body = gossipCodec.encodeSerf({ type: 'join', LTime, Node: 'n2' })
    sim.inject(informed, { kind: 'packet', from: failed.address, messages: [{ type: 'user', body }] })
    sim.inject(uninformed, { kind: 'force-leave', ticket: sim.ticket(), name: 'n2', prune: false })
    sim.run(5000)
    assert.deepEqual([sees(uninformed, 'n2'), sees(informed, 'n2')], ['left', 'left'])
  })

  test('a live member refutes a leave intent about itself', () => {
    const { sim, all } = pool(3)
    sim.inject(all[0]!, { kind: 'force-leave', ticket: sim.ticket(), name: 'n1', prune: false })
    sim.run(10_000)
    for (const member of all) assert.equal(sees(member, 'n1'), 'alive')
  })

  test('tag changes reach all members', () => {
    const { sim, all } = pool(3)
    sim.inject(all[0]!, { kind: 'set-tags', ticket: sim.ticket(), tags: { role: 'db' } })
    sim.run(5000)
    for (const member of all) assert.deepEqual(member.serf.member('n0')!.tags, { role: 'db' })
    const tooMany = { kind: 'set-tags', ticket: 99, tags: { x: 'y'.repeat(600) } } as const
    sim.inject(all[0]!, tooMany)
    assert.ok(all[0]!.effects.some((effect) => effect.kind === 'refused' && effect.ticket === 99))
  })

  test('the tag with the release is dropped if the others need its room', () => {
    const { sim, all } = pool(2)
    const essential = { dc: 'x'.repeat(495) }
    sim.inject(all[0]!, { kind: 'set-tags', ticket: sim.ticket(), tags: { ...essential, proconsul_v: '0.5.0' } })
    sim.run(5000)
    assert.deepEqual(all[1]!.serf.member('n0')!.tags, essential)
  })

  test('user events reach each member once, and not those that join later', () => {
    const { sim, all } = pool(10)
    for (const name of ['one', 'two']) {
      const event = { kind: 'user-event', ticket: sim.ticket(), name, payload: text('x'), coalesce: false } as const
      sim.inject(all[3]!, event)
    }
    sim.run(5000)
    const late = sim.add('late')
    sim.join(late, all[0]!)
    sim.run(60_000)
    const delivered = (member: SimMember) =>
      member.effects.flatMap((effect) => (effect.kind === 'user-event' ? [effect.name] : [])).sort()
    for (const member of all) assert.deepEqual(delivered(member), ['one', 'two'])
    assert.deepEqual(delivered(late), [])
    const big = { kind: 'user-event', ticket: 77, name: 'big', payload: new Uint8Array(510), coalesce: false } as const
    sim.inject(all[0]!, big)
    const refused = all[0]!.effects.find((effect) => effect.kind === 'refused')
    assert.match(refused?.kind === 'refused' ? refused.message : '', /exceeds configured limit of 512 bytes/)
  })

  test("the members that match a query's filter ack and respond once, even with relays", () => {
    const { sim, all } = pool(8)
    const ticket = sim.ticket()
    sim.inject(all[0]!, {
      kind: 'query',
      ticket,
      name: 'deploy',
      payload: text('now'),
      filters: [{ kind: 'nodes', names: ['n0', 'n3', 'n5'] }],
      wantAcks: true,
      relayFactor: 2,
    })
    const responded = new Set<SimMember>()
    const finished = sim.run(60_000, () => {
      for (const member of all) {
        const request = member.effects.find((effect) => effect.kind === 'query')
        if (request?.kind !== 'query' || responded.has(member)) continue
        responded.add(member)
        sim.inject(member, { kind: 'respond', query: request.query, payload: text(member.name) })
      }
      return all[0]!.effects.some((effect) => effect.kind === 'done' && effect.ticket === ticket)
    })
    assert.notEqual(finished, -1)
    const from = (kind: 'query-ack' | 'query-response') =>
      all[0]!.effects.flatMap((effect) => (effect.kind === kind ? [effect.from] : [])).sort()
    assert.deepEqual(from('query-ack'), ['n0', 'n3', 'n5'])
    assert.deepEqual(from('query-response'), ['n0', 'n3', 'n5'])
  })

  test('in a name conflict, the node in the minority gives up', () => {
    const { sim, all } = pool(4)
    const twin = sim.add('twin')
    twin.serf = makeSerf({
      name: 'n1',
      address: twin.address,
      tags: {},
      memberlist: LAN,
      serf: SERF,
      codec: gossipCodec,
      random: sim.random,
      now: sim.now,
    })
    sim.join(twin, all[0]!)
    sim.run(1000)
    sim.inject(twin, { kind: 'leave', ticket: sim.ticket() })
    sim.run(60_000)
    assert.ok(!all[0]!.events.some(({ text }) => /^(leave|failed|update) n1/.test(text)))
    assert.ok(twin.effects.some((effect) => effect.kind === 'name-conflict' && effect.state === 'lost'))
    assert.ok(!all[1]!.effects.some((effect) => effect.kind === 'name-conflict' && effect.state === 'lost'))
    assert.equal(all[0]!.serf.member('n1')!.addr, all[1]!.address.host)
  })

  test('a query about a name conflict is answered only by the other members that know the name', () => {
    const { sim, all } = pool(3)
    const respondersFor = (name: string) => {
      const ticket = sim.ticket()
      sim.inject(all[0]!, { kind: 'query', ticket, name: '_serf_conflict', payload: text(name) })
      sim.run(5000)
      return all[0]!.effects.flatMap((each) =>
        each.kind === 'query-response' && each.ticket === ticket ? each.from : [],
      )
    }
    assert.deepEqual(respondersFor('n1').sort(), ['n0', 'n2'])
    assert.deepEqual(respondersFor('unknown'), [])
  })

  test('a member that fails the admission check cannot join', () => {
    const sim = new Simulation({ seed: 1 })
    const other = sim.add('other', { dc: 'two' })
    const strict = makeSerf({
      name: 'a',
      address: { host: '10.9.9.9', port: 1 },
      tags: { dc: 'one' },
      memberlist: LAN,
      serf: SERF,
      codec: gossipCodec,
      random: sim.random,
      now: 0,
      rejectionReason: (candidates) => candidates.find(({ tags }) => tags.dc !== 'one') && 'wrong datacenter',
    })
    strict.take()
    strict.step(1, { kind: 'join', ticket: 1, addresses: [other.address], ignoreOldEvents: false })
    const [stream] = strict.take()
    assert.equal(stream?.kind, 'open-stream')
    const request = stream?.kind === 'open-stream' ? stream : undefined
    other.serf.step(1, {
      kind: 'stream-request',
      id: 1,
      from: { host: '10.9.9.9', port: 1 },
      message: request!.message,
    })
    const response = other.serf.take().find((effect) => effect.kind === 'answer-stream')
    const bytes = encodeStream(response?.kind === 'answer-stream' ? response.message! : request!.message, true)
    strict.step(2, { kind: 'stream-reply', id: request!.id, message: new StreamReader().feed(bytes)! })
    const refused = strict.take().find((effect) => effect.kind === 'refused')
    assert.match(refused?.kind === 'refused' ? refused.message : '', /wrong datacenter/)
    assert.equal(strict.members().length, 1)
  })

  test('key queries install, use, list and remove keys', () => {
    const ring = new GossipKeyring([new Uint8Array(16)])
    const lone = makeSerf({
      name: 'a',
      address: { host: '10.0.0.1', port: 1 },
      tags: {},
      memberlist: LAN,
      serf: SERF,
      codec: gossipCodec,
      random: new Simulation({ seed: 3 }).random,
      now: 0,
      keyring: ring,
    })
    const key = new Uint8Array(32).fill(7)
    const sendQuery = (name: string, Key: Uint8Array) => {
      lone.take()
      lone.step(1, { kind: 'query', ticket: 1, name, payload: gossipCodec.encodeSerf({ type: 'keyRequest', Key }) })
      const effect = lone.take().find(({ kind }) => kind === 'query-response')
      const payload = effect?.kind === 'query-response' ? effect.payload! : new Uint8Array(0)
      const response = gossipCodec.decodeSerf(payload)
      return response.type === 'keyResponse' ? response : undefined
    }
    assert.equal(sendQuery('_serf_use-key', key)?.Message, 'Requested key is not in the keyring')
    assert.equal(sendQuery('_serf_install-key', key)?.Result, true)
    assert.equal(sendQuery('_serf_install-key', new Uint8Array(5))?.Result, false)
    assert.equal(sendQuery('_serf_use-key', key)?.Result, true)
    assert.equal(sendQuery('_serf_remove-key', key)?.Message, 'Removing the primary key is not allowed')
    assert.deepEqual(sendQuery('_serf_list-keys', new Uint8Array(0))?.Keys?.length, 2)
    assert.equal(sendQuery('_serf_remove-key', new Uint8Array(16))?.Result, true)
    assert.deepEqual(ring.keys, [key])
  })

  test('a failed member is reaped after the reconnect timeout', () => {
    const { sim, all } = pool(3, { serf: { reconnectTimeoutMs: 100_000, tombstoneTimeoutMs: 50_000 } })
    sim.kill(all[2]!)
    sim.run(60_000, () => sees(all[0]!, 'n2') === 'failed')
    const from = sim.now
    const reapedAt = sim.run(200_000, () => sees(all[0]!, 'n2') === undefined)
    assert.ok(reapedAt - from > 99_000 && reapedAt - from < 120_000, String(reapedAt - from))
    assert.equal(sees(all[0]!, 'n1'), 'alive')
  })
})
