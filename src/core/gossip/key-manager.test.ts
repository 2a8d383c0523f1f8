/** Tests pool-wide keyring operations with members that succeed, fail or do not respond. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { base64 } from './keyring.ts'
import type { KeyOutcome, KeyRequestParams } from './serf.ts'
import { type SimMember, type SimOptions, Simulation } from './simulation.suite.ts'

const OLD = new Uint8Array(32).fill(1)
const NEW = new Uint8Array(16).fill(2)

function pool(size: number, options: Partial<SimOptions> = {}): { sim: Simulation; all: SimMember[] } {
  const sim = new Simulation({ seed: 1, ...options })
  const all = Array.from({ length: size }, (_, i) => sim.add(`n${i}`))
  sim.connectAll()
  return { sim, all }
}

function request(sim: Simulation, member: SimMember, params: Partial<KeyRequestParams>): KeyOutcome {
  const ticket = sim.ticket()
  sim.inject(member, { kind: 'keys', ticket, operation: 'list', key: '', relayFactor: 0, ...params })
  let outcome: KeyOutcome | undefined
  sim.run(60_000, () => {
    const found = member.effects.find((effect) => effect.kind === 'keys' && effect.ticket === ticket)
    if (found?.kind === 'keys') outcome = found.outcome
    return outcome !== undefined
  })
  assert.ok(outcome !== undefined)
  return outcome
}

suite('pool-wide keyring operations', () => {
  test('list counts the members that have each key', () => {
    const { sim, all } = pool(5, { keys: [OLD] })
    all[3]!.keyring.install(NEW)
    assert.deepEqual(request(sim, all[0]!, {}), {
      messages: {},
      keys: { [base64(OLD)]: 5, [base64(NEW)]: 1 },
      primaryKeys: { [base64(OLD)]: 5 },
      nodes: 5,
      error: '',
    })
  })

  test('the query is sent at once, and not with the next gossip round', () => {
    const { sim, all } = pool(2, { keys: [OLD] })
    for (let sent = 1; sent <= 4; sent++) {
      sim.inject(all[0]!, { kind: 'keys', ticket: sim.ticket(), operation: 'list', key: '', relayFactor: 0 })
      sim.run(50)
      assert.equal(all[0]!.effects.filter(({ kind }) => kind === 'keys').length, sent)
    }
  })

  test('a member that gossip misses is asked directly', () => {
    // Nine members are the most that repeat a broadcast only four times, so about one in 13 misses somebody.
    const { sim, all } = pool(9, { keys: [OLD] })
    for (let sent = 0; sent < 100; sent++) {
      assert.equal(request(sim, all[sent % all.length]!, {}).error, '', `query ${sent}`)
      sim.run(1000)
    }
  })

  test('a member that joins after a query is not asked directly', () => {
    const { sim, all } = pool(5, { keys: [OLD] })
    const key = base64(NEW)
    sim.inject(all[0]!, { kind: 'keys', ticket: sim.ticket(), operation: 'install', key, relayFactor: 0 })
    sim.run(750)
    const late = sim.add('late')
    sim.join(late, all[0]!)
    sim.run(5000)
    assert.equal(late.serf.members().length, 6)
    assert.deepEqual(late.keyring.keys, [OLD])
  })

  test('each failing member is reported with its reason', () => {
    const { sim, all } = pool(3, { keys: [OLD] })
    all[1]!.keyring.install(NEW)
    const used = request(sim, all[0]!, { operation: 'use', key: base64(NEW) })
    assert.equal(used.error, '2/3 nodes reported failure')
    assert.deepEqual(used.messages, {
      n0: 'Requested key is not in the keyring',
      n2: 'Requested key is not in the keyring',
    })
  })

  test('list and install fail without encryption', () => {
    const { sim, all } = pool(1)
    const listed = request(sim, all[0]!, {})
    assert.equal(listed.error, '1/1 nodes reported failure')
    assert.deepEqual(listed.messages, { n0: 'Keyring is empty (encryption not enabled)' })
    const installed = request(sim, all[0]!, { operation: 'install', key: base64(NEW) })
    assert.deepEqual(installed.messages, { n0: 'No keyring to modify (encryption not enabled)' })
  })

  test('rejects invalid base64 and invalid key sizes', () => {
    const { sim, all } = pool(2, { keys: [OLD] })
    const wrong = request(sim, all[0]!, { operation: 'install', key: 'not a key' })
    assert.deepEqual(wrong, {
      messages: {},
      keys: {},
      primaryKeys: {},
      nodes: 0,
      error: 'illegal base64 data at input byte 3',
    })
    const short = request(sim, all[0]!, { operation: 'install', key: 'c2hvcnQ=' })
    assert.equal(short.messages.n1, 'key size must be 16, 24 or 32 bytes')
  })

  test('an unresponsive member is counted as missing', () => {
    const { sim, all } = pool(4, { keys: [OLD] })
    sim.pause(all[2]!, 120_000)
    const listed = request(sim, all[0]!, {})
    assert.equal(listed.error, '3/4 nodes reported success')
    assert.deepEqual(listed.keys, { [base64(OLD)]: 3 })
  })

  test('relaying compensates for lost responses', () => {
    const direct = pool(40, { keys: [OLD], loss: 0.25 })
    const relayed = pool(40, { keys: [OLD], loss: 0.25 })
    const alone = request(direct.sim, direct.all[0]!, {})
    const helped = request(relayed.sim, relayed.all[0]!, { relayFactor: 5 })
    assert.ok((alone.keys[base64(OLD)] ?? 0) < 38, String(alone.keys[base64(OLD)]))
    assert.ok((helped.keys[base64(OLD)] ?? 0) >= 38, String(helped.keys[base64(OLD)]))
  })
})
