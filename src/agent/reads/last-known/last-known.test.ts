/** What counts as an outage, and the bounds. test/sim/last-known.test.ts uses whole agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CACHES } from '../../../base/cache/cache-budget.ts'
import { ANSWER_BYTES_MAX, ANSWER_TOKENS_MAX } from '../../../base/limits/table.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { makeCompiler } from '../../../core/acl/compile.ts'
import { WAIT_MS } from '../../../core/servers/outage.ts'
import { memoryDisk } from '../../../host/disk/memory.ts'
import type { AclPolicy } from '../../../model/acl/acl.ts'
import { errorFromText } from '../../../model/errors.ts'
import { UNKNOWN_AGE } from '../../../model/query.ts'
import type { Args } from '../../../model/rpc.ts'
import type { ReadArgs } from '../table/methods.ts'
import { instances } from '../views/views.testing.ts'
import { AnswerFile, FILE, WRITE_GAP_MS } from './file.ts'
import { Fleet } from './last-known.testing.ts'

CACHES.resize(4 * ANSWER_BYTES_MAX)

function withAgent(script: (fleet: Fleet, agent: ReturnType<Fleet['addAgent']>) => Promise<void>): Promise<void> {
  const fleet = new Fleet()
  return fleet.play(() => script(fleet, fleet.addAgent()))
}

for (const [text, isAnswer] of [
  ['Permission denied', true],
  ['ACL not found', true],
  ['No path to datacenter', true],
  ['No cluster leader', false],
  ['No known Consul servers', false],
  ['Remote DC has no server currently reachable: No path to datacenter', false],
  ['rate limit exceeded, try again later or against a different server: overloaded', false],
] as const) {
  test(`"${text}" is ${isAnswer ? 'an answer, which replaces the last one' : 'no answer'}`, () =>
    withAgent(async (fleet, { lookUp }) => {
      await lookUp('web')
      fleet.fault = () => errorFromText(text)
      assert.equal(await lookUp('web').catch(() => 'error'), isAnswer ? 'error' : 'a stale')
      fleet.setDown(true)
      assert.equal(await lookUp('web').catch(() => 'error'), isAnswer ? 'error' : 'a stale')
    }))
}

test("the agent's own rate limit is no outage", () =>
  withAgent(async (fleet, { lookUp }) => {
    await lookUp('web')
    fleet.fault = () => errorFromText('RPC rate limit exceeded')
    assert.equal(await lookUp('web'), 'a stale')
    await fleet.sleep(100)
    fleet.fault = () => undefined
    assert.equal(await lookUp('web'), 'a')
  }))

test('an older report of the same result, as from the cache after a step of the clock, does not age an answer', () =>
  withAgent(async (fleet, { lookUp, recorder }) => {
    await lookUp('web')
    const read = recorder.readOf('Health.ServiceNodes', { ServiceName: 'web' })!
    const { result, freshAt } = recorder.held(read)!
    recorder.remember(read, result, freshAt - 3_600_000, fleet.host.now())
    assert.equal(recorder.held(read)!.freshAt, freshAt)
  }))

test('deletions with long names are applied before they fill the memory', (t) =>
  withAgent(async (_, { lookUp, recorder }) => {
    await lookUp('web')
    const passes = t.mock.method(recorder.answers, 'all')
    for (let i = 0; i < 300; i++) recorder.onDeleted('Catalog.Deregister', { Node: `${i}`.padEnd(4096, 'n') })
    assert.equal(passes.mock.callCount(), 1)
  }))

test('deletions share one pass over the answers, and spare what was read after them', (t) =>
  withAgent(async (fleet, { lookUp, recorder }) => {
    for (const name of ['before', 'after']) await lookUp(name)
    const passes = t.mock.method(recorder.answers, 'all')
    await fleet.sleep(100)
    for (let i = 0; i < 500; i++) recorder.onDeleted('Catalog.Deregister', { Node: i === 0 ? 'n' : `n${i}` })
    await lookUp('after')
    fleet.setDown(true)
    assert.equal(await lookUp('after'), 'a stale')
    await assert.rejects(lookUp('before'))
    assert.equal(passes.mock.callCount(), 1)
  }))

test('a large file does not hold back a revocation, nor a deletion for long', () =>
  withAgent(async (fleet, { lookUp, recorder, observer, views }) => {
    const [disk, { host }, collectViews] = [memoryDisk(), fleet, views.reportAll]
    const file = new AnswerFile({ host, disk, datacenter: 'dc1', recorder, observer, collectViews, log: silentLog })
    const has = async (text: string) => Buffer.from((await disk.readFile(FILE))!).includes(text)
    for (const Token of ['', 'revoked']) await lookUp(`${Token}-name`, { Token })
    await lookUp('deleted')
    fleet.change('x'.repeat(5_000_000))
    await lookUp('large')
    recorder.configure({ ...recorder.config, persist: true })
    file.configure()
    await fleet.sleep(2_000)
    assert.deepEqual([await has('revoked-name'), await has('deleted')], [true, true])
    fleet.fault = () => errorFromText('ACL not found')
    await assert.rejects(lookUp('revoked-name', { Token: 'revoked' }))
    await fleet.sleep(1_500)
    assert.equal(await has('revoked-name'), false)
    fleet.fault = () => errorFromText('Permission denied')
    await assert.rejects(lookUp('deleted'))
    await fleet.sleep(WRITE_GAP_MS + 1_000)
    assert.equal(await has('deleted'), false)
    await file.stop()
  }))

test('servers that take three times the wait for every call get the time that they need', () =>
  withAgent(async (fleet, { lookUp }) => {
    await lookUp('web')
    fleet.fault = () => 3 * WAIT_MS
    fleet.change('b')
    assert.equal(await lookUp('web'), 'a stale', 'at first they look silent')
    await fleet.sleep(3 * WAIT_MS)
    for (let i = 0; i < 5; i++) assert.equal(await lookUp('web'), 'b')
  }))

test('servers that are too slow for any lookup still refresh the answers', () =>
  withAgent(async (fleet, { lookUp }) => {
    await lookUp('web')
    fleet.fault = () => 2_300
    fleet.change('b')
    const texts = []
    for (let i = 0; i < 10; i++) texts.push((await Promise.all([lookUp('web'), fleet.sleep(WAIT_MS)]))[0])
    assert.ok(texts.includes('b stale') && !texts.at(-1)!.startsWith('a'), texts.join())
  }))

const SLOW_READS: Record<string, [ReadArgs, Fleet['fault']]> = {
  query: [{}, (_, { ServiceName }) => (ServiceName ? 10 * WAIT_MS : undefined)],
  'query of a peer': [{ PeerName: 'east' }, (_, { PeerName }) => (PeerName ? 4 * WAIT_MS : undefined)],
  'query in another datacenter': [{ Datacenter: 'dc2' }, (_, { ServiceName }) => (ServiceName ? 4 * WAIT_MS : 200)],
  'queue of a busy server': [{}, (method) => (method.startsWith('Status.') ? undefined : 3 * WAIT_MS)],
}

for (const [name, [more, fault]] of Object.entries(SLOW_READS)) {
  test(`a slow ${name} gets its result while the servers respond`, () =>
    withAgent(async (fleet, { lookUp }) => {
      await lookUp('web', more)
      fleet.fault = fault
      fleet.change('b')
      const staggered = [0, 300, 900].map((ms) => fleet.sleep(ms).then(() => lookUp('web', more)))
      assert.deepEqual(await Promise.all(staggered), ['b', 'b', 'b'])
    }))
}

test('a distant datacenter gets more time than the wait', () =>
  withAgent(async (fleet, { lookUp }) => {
    fleet.fault = () => 700
    await lookUp('web', { Datacenter: 'dc2' })
    fleet.change('b')
    assert.equal(await lookUp('web', { Datacenter: 'dc2' }), 'b')
  }))

test('a failover to a datacenter without a leader replaces the local answer', () =>
  withAgent(async (_, { lastKnown }) => {
    const args = { QueryIDOrName: 'q', AllowStale: true } as Args<'PreparedQuery.Execute'>
    const execute = async (value: string, more: object) => {
      const found = { Service: 'web', Nodes: instances({ index: 1, value }), DNS: { TTL: '' }, Failovers: 0 }
      const reply = { ...found, Index: 0, LastContact: 0, KnownLeader: true, Datacenter: 'dc1', ...more }
      const options = { maxAgeMs: Number.POSITIVE_INFINITY, onlyPassing: false }
      const answered = await lastKnown.read('PreparedQuery.Execute', args, options, async () => ({ reply }))
      return answered.reply.Nodes![0]!.Node.Address
    }
    await execute('local', {})
    const leaderless = { Datacenter: 'dc2', Failovers: 1, LastContact: UNKNOWN_AGE, KnownLeader: false }
    assert.equal(await execute('remote', leaderless), 'remote')
  }))

const STOPPING: Record<string, (fleet: Fleet) => void> = {
  'go down': (fleet) => fleet.setDown(true),
  'respond only to status calls': (fleet) => {
    fleet.fault = (method) => (method.startsWith('Status.') ? undefined : Number.POSITIVE_INFINITY)
  },
}

for (const [name, stop] of Object.entries(STOPPING)) {
  test(`a slow read gets the last known answer when the servers ${name}`, () =>
    withAgent(async (fleet, { lookUp }) => {
      await lookUp('web')
      fleet.fault = (_, { ServiceName }) => (ServiceName ? Number.POSITIVE_INFINITY : undefined)
      const lookup = lookUp('web')
      await fleet.sleep(2 * WAIT_MS)
      stop(fleet)
      const stoppedAt = fleet.world.now
      assert.equal(await lookup, 'a stale')
      assert.ok(fleet.world.now - stoppedAt <= 5 * WAIT_MS)
    }))
}

test('the outage of another datacenter is its own, and local gossip does not judge its nodes', () =>
  withAgent(async (fleet, { lookUp, observer }) => {
    const reads = [{ Datacenter: 'dc2' }, { PeerName: 'east' }, {}]
    for (const more of reads) await lookUp('web', more)
    observer.remember('n', 'left')
    fleet.fault = (_, { Datacenter }) => (Datacenter === 'dc2' ? Number.POSITIVE_INFINITY : undefined)
    const texts = () => Promise.all(reads.map((more) => lookUp('web', more)))
    await texts()
    await fleet.sleep(2 * WAIT_MS)
    assert.deepEqual(await texts(), ['a stale', 'a', 'a'])
    observer.remember('n', 'left')
    fleet.setDown(true)
    assert.deepEqual(await texts(), ['a stale', 'a stale', 'stale'])
  }))

test('the outage of another datacenter goes on when restarted servers have forgotten it', () =>
  withAgent(async (fleet, { lookUp }) => {
    const remote = (name: string) => lookUp(name, { Datacenter: 'dc2' })
    await remote('web')
    fleet.setDown(true)
    await remote('web')
    await fleet.sleep(2 * WAIT_MS)
    fleet.fault = () => errorFromText('No path to datacenter')
    await fleet.sleep(30_000)
    await assert.rejects(remote('unknown'), { code: 'datacenter-unreachable' })
    assert.equal(await remote('web'), 'a stale')
    fleet.fault = () => undefined
    await fleet.sleep(5_000)
    assert.equal(await remote('web'), 'a')
  }))

test('answers from elsewhere outlast a change of rules that still read everything', () =>
  withAgent(async (_, { lookUp, recorder }) => {
    for (const more of [{ Datacenter: 'dc2' }, { PeerName: 'east' }]) await lookUp('web', more)
    const readable = (services: string, nodes = '') => {
      const Rules = `node_prefix "${nodes}" { policy = "read" } service_prefix "${services}" { policy = "read" }`
      const authorizer = makeCompiler('deny')([{ ID: 'p', Rules } as AclPolicy], 'a')
      return Array.from(recorder.answers.all(), (answer) => answer.isReadableBy(authorizer))
    }
    assert.deepEqual(readable(''), [true, true])
    assert.deepEqual(readable('web'), [false, false])
    assert.deepEqual(readable('', 'n'), [false, false])
  }))

test('a large answer follows a departure within a moment', () =>
  withAgent(async (fleet, { lookUp, observer }) => {
    fleet.state = { index: 11, value: 'a', count: 300 }
    await lookUp('web')
    fleet.setDown(true)
    await Promise.all([lookUp('web'), fleet.sleep(3 * WAIT_MS)])
    assert.match(await lookUp('web'), /^(a ){300}stale$/)
    observer.remember('n', 'left')
    await fleet.sleep(WAIT_MS)
    assert.equal(await lookUp('web'), 'stale')
  }))

test('turning the setting off forgets the answers', () =>
  withAgent(async (fleet, { lookUp, recorder }) => {
    await lookUp('web')
    for (const enabled of [false, true]) recorder.configure({ ...recorder.config, enabled })
    fleet.setDown(true)
    await assert.rejects(lookUp('web'))
  }))

test('floods of names and of tokens stay within the limits, and spare the names in use', () =>
  withAgent(async (fleet, { lookUp, recorder }) => {
    const flood = (count: number, read: (n: number) => Promise<unknown>) =>
      Promise.all(Array.from({ length: count }, (_, n) => read(n)))
    await flood(1_000, (n) => lookUp(`unknown-${n}`))
    assert.equal(recorder.answers.size, 0)
    await lookUp('early')
    fleet.change('x'.repeat(20_000))
    await flood(3_000, (n) => lookUp(`first-${n}`))
    fleet.change('b')
    await lookUp('late')
    await fleet.sleep(1_000)
    await lookUp('late')
    fleet.change('x'.repeat(20_000))
    for (let i = 0; i < 2; i++) await flood(3_000, (n) => lookUp(`second-${n}`))
    assert.ok(recorder.answers.bytes <= ANSWER_BYTES_MAX)
    fleet.change('c')
    const { size } = recorder.answers
    await flood(4 * ANSWER_TOKENS_MAX, (n) => lookUp('web', { Token: `token-${n}` }))
    assert.ok(recorder.answers.size < size + ANSWER_TOKENS_MAX)
    fleet.setDown(true)
    assert.deepEqual([await lookUp('early'), await lookUp('late')], ['a stale', 'b stale'])
  }))

test('an answer lasts for max_age, and probing ends when nothing is looked up', () =>
  withAgent(async (fleet, { lookUp, recorder }) => {
    await lookUp('web')
    fleet.setDown(true)
    await lookUp('web')
    await fleet.sleep(recorder.config.maxAgeMs - 10_000)
    assert.equal(fleet.costSince(3_600_000), 0)
    assert.equal(await lookUp('web'), 'a stale')
    await fleet.sleep(10_000)
    await assert.rejects(lookUp('web'))
    await fleet.sleep(600_000)
    assert.deepEqual([recorder.answers.size, recorder.answers.bytes], [0, 0])
  }))

test('the file is written at a bounded rate, a hung disk delays nothing for long, and the setting removes it', () =>
  withAgent(async (fleet, { lookUp, recorder, observer, views }) => {
    const files = memoryDisk()
    let [writes, hangs] = [0, true]
    const unlessHung = <T>(run: () => Promise<T>) => (hangs ? new Promise<T>(() => {}) : run())
    const disk = {
      ...files,
      readFile: (name: string) => unlessHung(() => files.readFile(name)),
      writeFile: (name: string, bytes: Uint8Array) =>
        unlessHung(() => files.writeFile(name, bytes).then(() => void writes++)),
    }
    const { host, world } = fleet
    const open = async () => {
      const collectViews = views.reportAll
      const file = new AnswerFile({ host, disk, datacenter: 'dc1', recorder, observer, collectViews, log: silentLog })
      await file.load()
      file.configure()
      return file
    }
    recorder.configure({ ...recorder.config, persist: true })
    const hung = await open()
    await lookUp('web')
    await fleet.sleep(2_000)
    assert.equal(await lookUp('web'), 'a')
    await hung.stop()
    assert.ok(world.now < 6_100, `${world.now} ms`)

    hangs = false
    const file = await open()
    for (let ms = 0; ms < 3 * WRITE_GAP_MS; ms += 100) {
      fleet.change(`v${ms}`)
      await Promise.all([lookUp('web'), fleet.sleep(100)])
    }
    assert.equal(writes, 3)
    recorder.configure({ ...recorder.config, persist: false })
    file.configure()
    await file.stop()
    assert.equal(await files.readFile(FILE), undefined)
  }))
