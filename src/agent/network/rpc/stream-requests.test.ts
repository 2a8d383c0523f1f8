/** The server port's budgets for requests and unread responses, over real sockets. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import type { TransferLimits } from '../../../base/limits/transfer-budget.ts'
import { makeLog } from '../../../base/logging/log.ts'
import { nodeHost } from '../../../host/node.ts'
import type { ConsulError } from '../../../model/errors.ts'
import type { Caller, Method } from '../../../model/rpc.ts'
import { METHOD_CODECS } from '../../../wire/rpc/methods.ts'
import { encodeCall } from '../../../wire/rpc/rpc.ts'
import { bindServerPort } from './accept.ts'
import { makePool } from './pool.ts'

const MB = 1 << 20
const PLAIN_RPC = Uint8Array.of(0)
const APPLY = METHOD_CODECS['KVS.Apply'].args

const entryOf = (bytes: number) => ({ ...APPLY.zero().DirEnt, Key: 'k', Value: new Uint8Array(bytes) })
const putOf = (bytes: number) => ({ ...APPLY.zero(), Op: 'set' as const, DirEnt: entryOf(bytes) })
const closed = (socket: Socket) => new Promise((resolve) => socket.resume().on('close', resolve))

interface Options {
  isServer?: boolean
  call?(method: Method, args: unknown): Promise<unknown>
}

const replyOf = (bytes: number) => ({ Index: 1, LastContact: 0, KnownLeader: true, Entries: [entryOf(bytes)] })
const getOf = (MinQueryIndex: number) =>
  encodeCall(1, 'KVS.Get', (w) => METHOD_CODECS['KVS.Get'].args.write(w, { Key: 'k', MinQueryIndex }))

/** Serves writes at once, and holds reads until `wake`. `full` resolves when `count` of them wait. */
function blockingQueries(count: number) {
  const full = Promise.withResolvers<void>()
  const changed = Promise.withResolvers<unknown>()
  let blocked = 0
  function call(method: Method): Promise<unknown> {
    if (method === 'KVS.Apply') return tick(true)
    if (++blocked === count) full.resolve()
    return changed.promise
  }
  return { call, full: full.promise, wake: changed.resolve }
}

async function open(t: TestContext, transfers: TransferLimits, options: Options = {}) {
  const { isServer = false, call = () => tick(true) } = options
  const reported = new Set<unknown>()
  const log = makeLog(
    '',
    ({ fields }) => void reported.add(fields.limit),
    () => 'warn',
  )
  const host = nodeHost(log)
  const limits = { connsPerClientMax: 0, handshakeMs: 0, transfers }
  const port = await bindServerPort({ host, bind: { host: '127.0.0.1', port: 0 }, limits, log })
  const pool = makePool(host)
  t.after(() => {
    pool.stop()
    return port.close()
  })
  const caller = { peek: () => undefined, call }
  const address = `127.0.0.1:${port.address.port}`
  const unused = () => assert.fail('not an RPC')
  port.open({
    caller: caller as unknown as Caller,
    raft: unused,
    snapshot: unused,
    grpc: unused,
    isServer: () => isServer,
  })
  return {
    reported,
    forward: (method: Method, args: unknown) => pool.call(address, method, args as never),
    /** @returns the distinct results, or error codes */
    async put(count: number, bytes: number): Promise<unknown[]> {
      const put = () => pool.call(address, 'KVS.Apply', putOf(bytes))
      const results = Array.from({ length: count }, () => put().catch(({ code }: ConsulError) => code))
      return [...new Set(await Promise.all(results))].sort()
    },
    send(bytes: Uint8Array) {
      const socket = connect(port.address.port, '127.0.0.1').on('error', () => {})
      t.after(() => socket.destroy())
      socket.write(Buffer.concat([PLAIN_RPC, bytes]))
      return socket
    },
  }
}

test('large calls that do not fit together wait for their windows, and all succeed', async (t) => {
  const { put, reported } = await open(t, { requestBytes: 8 * MB, responseBytes: MB })
  assert.deepEqual(await put(16, MB), [true])
  assert.deepEqual([...reported], ['rpc_body_memory'])
})

test('calls whose first windows exceed the budget get an error that agents retry, and the streams go on', async (t) => {
  const { put, reported } = await open(t, { requestBytes: 2 * MB, responseBytes: MB })
  assert.deepEqual(await put(40, MB / 2), ['retry-elsewhere', true])
  assert.ok(reported.has('rpc_request_memory'))
  assert.deepEqual(await put(40, 10), [true])
})

test("another server's calls neither wait nor fail", async (t) => {
  const { put, reported } = await open(t, { requestBytes: 2 * MB, responseBytes: MB }, { isServer: true })
  assert.deepEqual([await put(40, MB / 2), reported.size], [[true], 0])
})

test('a stalled call is discarded when another needs its room', async (t) => {
  const { put, send, reported } = await open(t, { requestBytes: 2 * MB, responseBytes: MB })
  const call = encodeCall(1, 'KVS.Apply', (w) => APPLY.write(w, putOf(1.5 * MB)))
  const stalled = send(call.subarray(0, -1))
  while (!reported.has('rpc_request_memory')) assert.deepEqual(await put(1, MB / 2), [true])
  stalled.write(call.subarray(-1))
  assert.match(String(await once(stalled, 'data')), /try again later/)
})

test('calls that fill the budgets of a follower and of the leader all succeed', async (t) => {
  const limits = { requestBytes: 16 * MB, responseBytes: MB }
  const leader = await open(t, limits)
  const follower = await open(t, limits, { call: leader.forward })
  assert.deepEqual(await Promise.all([follower.put(16, MB), leader.put(8, MB)]), [[true], [true]])
  assert.deepEqual([...follower.reported], ['rpc_body_memory'])
})

test('idle blocking queries take nothing of the budgets', async (t) => {
  const { call, full, wake } = blockingQueries(10_000)
  const { put, forward, reported } = await open(t, { requestBytes: MB, responseBytes: MB }, { call })
  const queries = Array.from({ length: 10_000 }, () => forward('KVS.Get', { Key: 'k', MinQueryIndex: 1 }))
  await full
  assert.deepEqual([await put(1, MB / 2), reported.size], [[true], 0])
  wake(replyOf(10))
  await Promise.all(queries)
  assert.equal(reported.size, 0)
})

test('small calls that queue behind a blocking query count, and their stream is closed', async (t) => {
  const { send, reported } = await open(t, { requestBytes: MB / 2, responseBytes: MB }, blockingQueries(1))
  const calls = Buffer.concat(Array(1_000).fill(getOf(1)))
  await Promise.race([send(calls), send(calls), send(calls)].map(closed))
  assert.ok(reported.has('rpc_request_memory'))
})

test('the replies to queries that wake together are encoded only as the client reads them', async (t) => {
  const { call, full, wake } = blockingQueries(30)
  const { forward, reported } = await open(t, { requestBytes: MB, responseBytes: 2 * MB }, { call })
  const queries = Array.from({ length: 30 }, () => forward('KVS.Get', { Key: 'k', MinQueryIndex: 1 }))
  await full
  let encoded = 0
  const { Entries, ...meta } = replyOf(MB)
  wake({
    ...meta,
    get Entries() {
      encoded += 1
      return Entries
    },
  })
  await tick()
  assert.ok(encoded > 0 && encoded < 10, `${encoded} replies were encoded at once`)
  await Promise.all(queries)
  assert.equal(reported.size, 0)
})

test('over the budget, connections with unread responses are closed', async (t) => {
  const { call, wake } = blockingQueries(2)
  wake(replyOf(32 * MB))
  const { put, send, reported } = await open(t, { requestBytes: MB, responseBytes: MB, isMemoryFull: true }, { call })
  const sockets = [send(getOf(0)), send(getOf(0))]
  while (!reported.has('rpc_response_memory')) assert.deepEqual(await put(1, 10), [true])
  await Promise.race(sockets.map(closed))
})

test('a connection with more blocking queries than 16,384 streams still serves other calls', async (t) => {
  const count = 16_600
  const { call, full, wake } = blockingQueries(count)
  const { forward, put } = await open(t, { requestBytes: MB, responseBytes: 64 * MB }, { call })
  const queries = Array.from({ length: count }, () => forward('KVS.Get', { Key: 'k', MinQueryIndex: 1 }))
  await Promise.race([full, ...queries])
  assert.deepEqual(await put(1, 1), [true])
  wake(replyOf(1))
  await Promise.all(queries)
})
