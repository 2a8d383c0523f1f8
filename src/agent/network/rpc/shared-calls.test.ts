/** Tests shared and conditional reads between a pool and a server port, over real sockets. */

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { type TestContext, test } from 'node:test'
import { aService } from '../../../../test/support/cluster.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { drain } from '../../../base/slices.ts'
import { ENTRY_POLICIES } from '../../../core/live/entry-policies.ts'
import { Results } from '../../../core/live/results.ts'
import { nodeHost } from '../../../host/node.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { IndexedKeyList } from '../../../model/kv/kv.ts'
import type { Caller, CancelSignal } from '../../../model/rpc.ts'
import type { Reader } from '../../../wire/msgpack/msgpack.ts'
import { METHOD_CODECS } from '../../../wire/rpc/methods.ts'
import { NO_VALIDATOR, RESULT_BYTES_MAX } from '../../../wire/rpc/revalidation.ts'
import { bindServerPort } from './accept.ts'
import { ConditionalReads } from './conditional-reads.ts'
import { type CallOptions, ConnectionLost, makePool } from './pool.ts'
import { withSharedCalls } from './shared-calls.ts'
import { Validators } from './validators.ts'

interface Received {
  signal: CancelSignal
  resolve(reply: IndexedKeyList): void
  reject(error: Error): void
}

const host = nodeHost(silentLog)
const replyOf = (Keys: string[], meta = {}): IndexedKeyList => ({
  Index: 1,
  LastContact: 0,
  KnownLeader: true,
  Keys,
  ...meta,
})

/** A server whose calls the test answers. */
async function openServer(t: TestContext) {
  const limits = { connsPerClientMax: 0, handshakeMs: 0 }
  const port = await bindServerPort({ host, bind: { host: '127.0.0.1', port: 0 }, limits, log: silentLog })
  t.after(() => port.close())
  const events = new EventEmitter()
  const received: Received[] = []
  const call = (_: unknown, __: unknown, { signal }: { signal: CancelSignal }) =>
    new Promise((resolve, reject) => {
      received.push({ signal, resolve, reject })
      events.emit('call')
    })
  const unused = () => assert.fail('not an RPC')
  port.open({ caller: { peek: () => undefined, call } as Caller, snapshot: unused, raft: unused, grpc: unused })
  return {
    address: `127.0.0.1:${port.address.port}`,
    received,
    async next(): Promise<Received> {
      while (received.length === 0) await once(events, 'call')
      return received.shift()!
    },
  }
}

async function open(t: TestContext) {
  const server = await openServer(t)
  const pool = makePool(host)
  t.after(() => pool.stop())
  const config = { defaultQueryTime: 300e9, maxQueryTime: 600e9 }
  const shared = withSharedCalls(pool, { host, config, results: new Results() })
  const list = (args = {}, options: CallOptions = {}, to = server) =>
    shared.call(to.address, 'KVS.ListKeys', { Prefix: '', Seperator: '', ...args }, options)
  async function exchange(reply: IndexedKeyList, to = server) {
    const pending = list({}, {}, to)
    ;(await to.next()).resolve(reply)
    return pending
  }
  return { server, pool, list, exchange }
}

test('identical reads of one tick share an RPC, and its error', async (t) => {
  const { server, list } = await open(t)
  const reads = [list(), list(), list()]
  ;(await server.next()).resolve(replyOf(['a']))
  for (const { Keys } of await Promise.all(reads)) assert.deepEqual(Keys, ['a'])
  const denied = [list(), list()].map((read) => assert.rejects(read, { message: 'Permission denied' }))
  ;(await server.next()).reject(new ConsulError('permission-denied'))
  await Promise.all(denied)
  assert.equal(server.received.length, 0)
})

test('reads with other tokens, arguments or consistency, and blocking queries on other indexes, do not', async (t) => {
  const { server, list } = await open(t)
  const variants = [
    {},
    { Token: 'a' },
    { Token: 'b' },
    { Prefix: 'p' },
    { RequireConsistent: true },
    { MinQueryIndex: 1 },
    { MinQueryIndex: 2 },
  ]
  const reads = variants.map((args) => list(args))
  for (const n of variants.keys()) (await server.next()).resolve(replyOf([`${n}`]))
  assert.equal(new Set((await Promise.all(reads)).map(({ Keys }) => Keys![0])).size, variants.length)
})

test('a read neither joins an RPC in flight nor waits for it', async (t) => {
  const { server, list, exchange } = await open(t)
  const early = list()
  const stuck = await server.next()
  assert.deepEqual((await exchange(replyOf(['new']))).Keys, ['new'])
  stuck.resolve(replyOf(['old']))
  assert.deepEqual((await early).Keys, ['old'])
})

test('a caller cancels only its own read, and the last one the RPC', async (t) => {
  const { server, list } = await open(t)
  const [first, second, third, unsent] = Array.from({ length: 4 }, () => new AbortController())
  const canceled = ({ signal }: AbortController) => assert.rejects(list({}, { signal }), ConnectionLost)

  const leaving = [canceled(unsent!)]
  unsent!.abort()
  leaving.push(canceled(first!))
  const staying = list()
  const call = await server.next()
  first!.abort()
  await Promise.all(leaving)
  call.resolve(replyOf(['a']))
  assert.deepEqual((await staying).Keys, ['a'])

  const both = [canceled(second!), canceled(third!)]
  const { signal } = await server.next()
  second!.abort()
  third!.abort()
  await new Promise<void>((done) => signal.addEventListener('abort', done))
  await Promise.all(both)
})

test('an unchanged result keeps its identity and gets fresh metadata, also from another server', async (t) => {
  const { exchange } = await open(t)
  await exchange(replyOf(['a']))
  const cached = await exchange(replyOf(['a'], { ResultsFilteredByACLs: true }))
  assert.equal(cached.ResultsFilteredByACLs, true)
  const meta = { Index: 9, LastContact: 5, KnownLeader: false }
  for (const server of [undefined, await openServer(t)]) {
    const again = await exchange(replyOf(['a'], meta), server)
    assert.equal(again.Keys, cached.Keys)
    assert.deepEqual(again, { ...replyOf(['a'], meta), ConsistencyLevel: '' })
  }
  assert.throws(() => cached.Keys!.reverse().push('b'), TypeError)
})

test('a changed result is returned whatever its index', async (t) => {
  const { exchange } = await open(t)
  const random = seededRandom(1)
  for (let n = 0; n < 100; n++) {
    const keys = ['a', 'b'].filter(() => random.int(4) > 0)
    const Index = 1 + random.int(2)
    const reply = await exchange(replyOf(keys, { Index }))
    assert.deepEqual([reply.Keys, reply.Index], [keys, Index])
  }
})

test('a result over the size limit is always sent', async (t) => {
  const { exchange } = await open(t)
  const large = replyOf(['k'.repeat(RESULT_BYTES_MAX)], { Index: 7 })
  for (const reply of [replyOf(['a']), replyOf(['a'])]) await exchange(reply)
  const [one, other] = [await exchange(large), await exchange(large)]
  assert.notEqual(one.Keys, other.Keys)
  assert.ok(other.Index === 7 && other.Keys![0] === large.Keys![0])
})

test('a response that cannot be decoded fails its call', async (t) => {
  const { server, pool } = await open(t)
  const codec = METHOD_CODECS['KVS.ListKeys'].reply
  const { read } = codec
  t.mock.method(codec, 'read', (body: Reader) => read(body) && body.text())
  // The second fails in a later time slice.
  for (const count of [1, 100_000]) {
    const failed = assert.rejects(
      pool.call(server.address, 'KVS.ListKeys', { Prefix: '', Seperator: '' }),
      ConnectionLost,
    )
    ;(await server.next()).resolve(replyOf(Array(count).fill('some/key')))
    await failed
  }
})

test('a server does not encode a result that it remembers', (t) => {
  const validators = new Validators()
  const { validator } = drain(validators.check('KVS.ListKeys', replyOf(['a']), NO_VALIDATOR))
  const write = t.mock.method(METHOD_CODECS['KVS.ListKeys'].reply, 'write')
  assert.deepEqual(drain(validators.check('KVS.ListKeys', replyOf(['a']), validator)), { validator, body: undefined })
  assert.equal(write.mock.callCount(), 0)
  assert.notEqual(drain(validators.check('KVS.ListKeys', replyOf(['b']), validator)).validator, validator)
  assert.equal(write.mock.callCount(), 1)
})

test('the instances of a large service are not sent again, and are compared in slices', () => {
  const Node = { ID: '', Node: 'n', Address: '', Datacenter: '', TaggedAddresses: null, Meta: null }
  const instancesOf = (lastPort: number) => {
    const Nodes = Array.from({ length: 3_000 }, (_, i) => ({
      Node: { ...Node, CreateIndex: 1, ModifyIndex: 1 },
      Service: aService({ ID: `web-${i}`, Service: 'web', Port: i === 2_999 ? lastPort : 80 }),
      Checks: [],
    }))
    return { Index: 1, LastContact: 0, KnownLeader: true, Nodes }
  }
  const validators = new Validators()
  const check = (port: number, cached: string) => validators.check('Health.ServiceNodes', instancesOf(port), cached)
  const { validator, body } = drain(check(80, NO_VALIDATOR))
  assert.ok(body!.length > RESULT_BYTES_MAX)
  assert.equal(drain(check(80, validator)).body, undefined)
  assert.ok([...check(80, validator)].length > 20)
  const changed = drain(check(81, validator))
  assert.ok(changed.body !== undefined && changed.validator !== validator)
})

test('one-time keys are not admitted, and displace nothing', () => {
  const conditional = { ...ENTRY_POLICIES.conditional, entriesMax: 2 }
  const cache = new ConditionalReads(new Results({ policies: { ...ENTRY_POLICIES, conditional } }))
  assert.equal(cache.conditionFor('hot'), undefined)
  const header = { Error: '', Seq: 1, ServiceMethod: 'KVS.ListKeys', Validator: 'v' }
  cache.conditionFor('hot')!.replyOf(header, {}, 1)
  for (let n = 0; n < 100_000; n++) if (cache.conditionFor(`key/${n}`) !== undefined) assert.fail(`admitted ${n}`)
  assert.equal(cache.conditionFor('hot')!.validator, 'v')
})

test('equal results of different reads share their data, until the last one is replaced', () => {
  const cache = new ConditionalReads(new Results())
  const read = (key: string, Validator: string) => {
    const condition = cache.conditionFor(key) ?? cache.conditionFor(key)!
    const header = { Error: '', Seq: 1, ServiceMethod: 'KVS.ListKeys', Validator }
    return (condition.replyOf(header, { Keys: [Validator] }, 1) as { Keys: string[] }).Keys
  }
  const first = read('one token', 'v')
  assert.equal(read('another token', 'v'), first)
  for (const key of ['one token', 'another token']) assert.deepEqual(read(key, 'w'), ['w'])
  assert.notEqual(read('one token', 'v'), first)
})

test('the value of a small key is not worth a validator', () => {
  const validatorFor = (bytes: number) => {
    const reply = { Index: 1, LastContact: 0, KnownLeader: true, Entries: [{ Key: 'k', Value: new Uint8Array(bytes) }] }
    return drain(new Validators().check('KVS.Get', reply, NO_VALIDATOR)).validator
  }
  assert.equal(validatorFor(100), NO_VALIDATOR)
  assert.notEqual(validatorFor(2000), NO_VALIDATOR)
})
