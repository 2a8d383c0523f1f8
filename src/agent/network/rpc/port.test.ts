/**
 * Tests the server port and the connection pool over real sockets: multiplexed calls, plain calls and rejected
 * connections.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { after, suite, test } from 'node:test'
import { type LogRecord, makeLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import type { Host } from '../../../host/host.ts'
import { nodeHost } from '../../../host/node.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller, CancelSignal, Method } from '../../../model/rpc.ts'
import { METHOD_CODECS } from '../../../wire/rpc/methods.ts'
import { encodeCall, ResponseReader } from '../../../wire/rpc/rpc.ts'
import { bindServerPort, type PortLimits, type ServerPort } from './accept.ts'
import { ConnectionLost, makePool, type Pool } from './pool.ts'

interface Fixture {
  host: Host
  port: ServerPort
  pool: Pool
  address: string
  log: LogRecord[]
  /** The received calls, each with functions to respond. */
  calls: {
    method: Method
    args: unknown
    signal?: CancelSignal
    resolve(reply: unknown): void
    reject(e: Error): void
  }[]
  raft: number
  close(): Promise<void>
}

async function openFixture({
  peek = (): unknown => undefined,
  limits = { connsPerClientMax: 100, handshakeMs: 60_000 } as PortLimits,
  isServerAddress = (_: string): boolean => false,
} = {}): Promise<Fixture> {
  const log: LogRecord[] = []
  const host = nodeHost(
    makeLog(
      'agent',
      (record) => log.push(record),
      () => 'debug',
    ),
  )
  const port = await bindServerPort({ host, bind: { host: '127.0.0.1', port: 0 }, limits, log: host.log })
  const pool = makePool(host)
  const fixture: Fixture = {
    host,
    port,
    pool,
    address: `127.0.0.1:${port.address.port}`,
    log,
    calls: [],
    raft: 0,
    async close() {
      pool.stop()
      await port.close()
    },
  }
  const caller: Caller = {
    peek: peek as Caller['peek'],
    call: (method, args, context) =>
      new Promise((resolve, reject) => {
        fixture.calls.push({ method, args, resolve: resolve as (reply: unknown) => void, reject, ...context })
      }),
  }
  port.open({
    caller,
    isServerAddress,
    snapshot: () => Promise.reject(new Error('no state here')),
    raft(conn) {
      fixture.raft++
      return { data: () => {}, end: () => conn.end(), close: () => {} }
    },
    grpc: (conn) => ({ data: () => conn.destroy(), end: () => conn.end(), close: () => {} }),
  })
  return fixture
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((done) => setImmediate(done))
}

async function dial(fixture: Fixture, bytes: number[] | Uint8Array): Promise<Socket> {
  const socket = connect(fixture.port.address.port, '127.0.0.1')
  await once(socket, 'connect')
  socket.write(Uint8Array.from(bytes))
  return socket
}

suite('calls over the pool', { timeout: 120_000 }, () => {
  const fixtures: Fixture[] = []
  const open = async (options?: Parameters<typeof openFixture>[0]) => {
    const fixture = await openFixture(options)
    fixtures.push(fixture)
    return fixture
  }
  after(() => Promise.all(fixtures.map((fixture) => fixture.close())))

  test('concurrent calls complete in any order', async () => {
    const fixture = await open()
    const pending = [1, 2, 3].map((n) =>
      fixture.pool.call(fixture.address, 'KVS.ListKeys', { Prefix: `${n}`, Seperator: '' }),
    )
    await until(() => fixture.calls.length === 3)
    for (const { args, resolve } of fixture.calls.reverse()) {
      const { Prefix } = args as { Prefix: string }
      resolve({ Index: Number(Prefix), LastContact: 0, KnownLeader: true, Keys: [Prefix] })
    }
    assert.deepEqual(
      (await Promise.all(pending)).map(({ Index, Keys }) => [Index, Keys]),
      [
        [1, ['1']],
        [2, ['2']],
        [3, ['3']],
      ],
    )
  })

  test('peeked responses skip `call`, and may exceed the flow control window', async () => {
    const value = new Uint8Array(3 << 20).fill(7)
    const entry = { Key: 'k', Value: value, Flags: 1n, LockIndex: 0, Session: '', CreateIndex: 1, ModifyIndex: 1 }
    const fixture = await open({ peek: () => ({ Index: 1, LastContact: 0, KnownLeader: true, Entries: [entry] }) })
    const replies = await Promise.all(
      Array.from({ length: 8 }, () => fixture.pool.call(fixture.address, 'KVS.Get', { Key: 'k' })),
    )
    for (const { Entries } of replies) assert.deepEqual(Entries?.[0]?.Value?.length, value.length)
    assert.equal(fixture.calls.length, 0)
  })

  test('requests may exceed the flow control window', async () => {
    const fixture = await open()
    const DirEnt = {
      Key: 'k',
      Value: new Uint8Array(2 << 20).fill(9),
      Flags: 0n,
      LockIndex: 0,
      Session: '',
      CreateIndex: 0,
      ModifyIndex: 0,
    }
    const pending = fixture.pool.call(fixture.address, 'KVS.Apply', { Op: 'set', DirEnt })
    await until(() => fixture.calls.length === 1)
    assert.deepEqual((fixture.calls[0]!.args as { DirEnt: unknown }).DirEnt, DirEnt)
    fixture.calls[0]!.resolve(true)
    assert.equal(await pending, true)
  })

  test('a long call is encoded over several ticks, and is not sent if it is aborted meanwhile', async () => {
    const fixture = await open()
    const answered = async (pending: Promise<unknown>, count: number, reply: unknown) => {
      await until(() => fixture.calls.length === count)
      fixture.calls.at(-1)!.resolve(reply)
      await pending
    }
    await answered(fixture.pool.call(fixture.address, 'Status.Leader', {}), 1, '')
    const controller = new AbortController()
    let encoded = 0
    const ServiceTags = new Proxy(Array(50_000).fill('twenty characters...'), {
      get(tags, key) {
        encoded += 1
        return tags[key as never]
      },
    })
    const { signal } = controller
    const aborted = fixture.pool.call(
      fixture.address,
      'Health.ServiceNodes',
      { ServiceName: 'a', ServiceTags },
      { signal },
    )
    assert.ok(encoded > 0 && encoded < ServiceTags.length, `${encoded} reads in the first tick`)
    controller.abort()
    await assert.rejects(aborted, ConnectionLost)
    const whole = fixture.pool.call(fixture.address, 'Health.ServiceNodes', { ServiceName: 'b', ServiceTags })
    await answered(whole, 2, { Index: 1, Nodes: [] })
    const received = fixture.calls[1]!.args as { ServiceName: string; ServiceTags: string[] }
    assert.deepEqual([received.ServiceName, received.ServiceTags.length], ['b', 50_000])
  })

  test('the error for a method that an older server lacks names the method and the server', async () => {
    const fixture = await open()
    const pending = fixture.pool.call(fixture.address, 'Operator.Usage', {})
    await until(() => fixture.calls.length === 1)
    fixture.calls[0]!.reject(new ConsulError('refused', "rpc: can't find method Operator.Usage"))
    await assert.rejects(pending, {
      kind: 'unknown-method',
      message: `the server at ${fixture.address} runs a version without Operator.Usage: upgrade the servers`,
    })
  })

  test('errors are parsed from their text and do not affect the next call', async () => {
    const fixture = await open()
    const refused = fixture.pool.call(fixture.address, 'Catalog.ListNodes', {})
    await until(() => fixture.calls.length === 1)
    fixture.calls[0]!.reject(new ConsulError('no-leader'))
    await assert.rejects(refused, { name: 'ConsulError', code: 'no-leader', message: 'No cluster leader' })
    const next = fixture.pool.call(fixture.address, 'Status.Leader', {})
    await until(() => fixture.calls.length === 2)
    fixture.calls[1]!.resolve('10.0.0.1:8300')
    assert.equal(await next, '10.0.0.1:8300')
  })

  test('aborting a call aborts it on the server', async () => {
    const fixture = await open()
    const controller = new AbortController()
    const pending = fixture.pool.call(
      fixture.address,
      'KVS.Get',
      { Key: 'k', MinQueryIndex: 5 },
      { signal: controller.signal },
    )
    await until(() => fixture.calls.length === 1)
    controller.abort()
    await assert.rejects(pending, ConnectionLost)
    await until(() => fixture.calls[0]!.signal?.aborted === true)
  })

  test('a call times out', async () => {
    const fixture = await open()
    // Establish the connection first, so that the call that times out has been sent.
    const first = fixture.pool.call(fixture.address, 'Status.Ping', {})
    await until(() => fixture.calls.length === 1)
    fixture.calls[0]!.resolve({})
    await first
    const pending = fixture.pool.call(fixture.address, 'Status.Ping', {}, { timeoutMs: 20 })
    await assert.rejects(pending, { name: 'ConnectionLost', sent: true })
  })

  test('a lost connection reports the call as sent, and a failed dial as not sent', async () => {
    const fixture = await open()
    const pending = fixture.pool.call(fixture.address, 'Status.Ping', {})
    await until(() => fixture.calls.length === 1)
    const rejected = assert.rejects(pending, { name: 'ConnectionLost', sent: true })
    await fixture.port.close()
    await rejected
    await assert.rejects(fixture.pool.call(fixture.address, 'Status.Ping', {}), { name: 'ConnectionLost', sent: false })
  })
})

suite('the protocol byte', { timeout: 120_000 }, () => {
  let fixture: Fixture
  test('opens', async () => {
    fixture = await openFixture()
  })
  after(() => fixture.close())

  test('0 serves sequential RPCs on the connection itself', async () => {
    const ping = METHOD_CODECS['Status.Ping'].args
    const call = (seq: number, method: string) => encodeCall(seq, method, (w) => ping.write(w, {}))
    const socket = await dial(
      fixture,
      Buffer.concat([Buffer.from([0]), call(1, 'Status.Leader'), call(2, 'Status.Ping')]),
    )
    const responses = new ResponseReader()
    const seen: string[] = []
    socket.on('data', (chunk: Buffer) => {
      for (const { header } of responses.push(chunk)) seen.push(`${header.Seq} ${header.ServiceMethod} ${header.Error}`)
    })
    await until(() => fixture.calls.length === 1)
    fixture.calls[0]!.resolve('here')
    await until(() => fixture.calls.length === 2)
    fixture.calls[1]!.resolve({})
    await until(() => seen.length === 2)
    socket.write(call(3, 'Nope.Nothing'))
    await once(socket, 'end')
    assert.deepEqual(seen, [
      '1 Status.Leader ',
      '2 Status.Ping ',
      "3 Nope.Nothing rpc: can't find service Nope.Nothing",
    ])
    socket.destroy()
  })

  test('1 is Raft', async () => {
    const socket = await dial(fixture, [1])
    await until(() => fixture.raft === 1)
    socket.destroy()
  })

  test('other bytes are rejected and logged', async () => {
    for (const byte of [2, 3, 6, 7, 99]) {
      const socket = await dial(fixture, [byte])
      socket.on('error', () => {})
      await once(socket, 'close')
      assert.ok(fixture.log.some(({ level, fields }) => level === 'error' && fields.byte === byte))
    }
  })

  test('garbage on a multiplexed connection closes it', async () => {
    const socket = await dial(fixture, Buffer.concat([Buffer.from([4]), Buffer.alloc(12, 0xff)]))
    socket.on('error', () => {})
    socket.resume()
    await once(socket, 'close')
  })

  test('a full port admits only servers', async () => {
    let server = ''
    const limits = { connsMax: 2, connsPerClientMax: 100, handshakeMs: 60_000 }
    const full = await openFixture({ limits, isServerAddress: (address) => address === server })
    try {
      await Promise.all([dial(full, [1]), dial(full, [1])])
      await until(() => full.raft === 2)
      const tooMany = (await dial(full, [1])).on('error', () => {})
      await new Promise((closed) => tooMany.on('close', closed))
      assert.ok(full.log.some(({ fields }) => fields.limit === 'rpc_max_conns'))
      server = '127.0.0.1'
      await dial(full, [1])
      await until(() => full.raft === 3)
    } finally {
      await full.close()
    }
  })

  test('connections per client are limited', async () => {
    const sockets = await Promise.all(Array.from({ length: 100 }, () => dial(fixture, [1])))
    const opened = fixture.raft
    await until(() => fixture.raft >= 101)
    const tooMany = await dial(fixture, [1])
    tooMany.on('error', () => {})
    await once(tooMany, 'close')
    assert.ok(fixture.log.some(({ fields }) => fields.limit === 'rpc_max_conns_per_client'))
    assert.ok(opened <= fixture.raft)
    for (const socket of sockets) socket.destroy()
  })
})

/** A yamux frame header. */
function head(type: number, flags: number, stream: number, length: number): Buffer {
  const bytes = Buffer.alloc(12)
  bytes[1] = type
  bytes.writeUInt16BE(flags, 2)
  bytes.writeUInt32BE(stream, 4)
  bytes.writeUInt32BE(length, 8)
  return bytes
}

suite('misbehaving peers', { timeout: 120_000 }, () => {
  const fixtures: Fixture[] = []
  const open = async (options: Parameters<typeof openFixture>[0]) => {
    const fixture = await openFixture(options)
    fixtures.push(fixture)
    return fixture
  }
  after(() => Promise.all(fixtures.map((fixture) => fixture.close())))

  test('a connection that sends no protocol byte is closed', async () => {
    const fixture = await open({ limits: { connsPerClientMax: 100, handshakeMs: 20 } })
    const socket = connect(fixture.port.address.port, '127.0.0.1')
    socket.on('error', () => {})
    await once(socket, 'close')
    // On a busy machine, even a prompt client may miss the timeout, so retry.
    while (fixture.raft === 0) {
      const inTime = await dial(fixture, [1])
      inTime.on('error', () => {})
      await Promise.race([once(inTime, 'close'), until(() => fixture.raft > 0 || inTime.destroyed)])
      inTime.destroy()
    }
  })

  test('a handshake timeout of 0 is disabled, and closing a connection frees its slot', async () => {
    const fixture = await open({ limits: { connsPerClientMax: 2, handshakeMs: 0 } })
    const sockets = [await dial(fixture, [1]), await dial(fixture, [1])]
    await until(() => fixture.raft === 2)
    sockets[0]!.destroy()
    let raft = 2
    while (raft === 2) {
      const again = await dial(fixture, [1])
      again.on('error', () => {})
      await Promise.race([once(again, 'close'), until(() => fixture.raft === 3 || again.destroyed)])
      raft = fixture.raft
      sockets.push(again)
    }
    for (const socket of sockets) socket.destroy()
  })

  test('random, truncated and corrupt requests do not affect later calls', async () => {
    const fixture = await open({ peek: () => ({}) })
    const random = seededRandom(7)
    const ping = METHOD_CODECS['Status.Ping'].args
    const call = Buffer.from(encodeCall(1, 'Status.Ping', (w) => ping.write(w, {})))
    // Opens stream 1 and sends a call on it.
    const multiplexed = Buffer.concat([Buffer.from([4]), head(1, 1, 1, 0), head(0, 0, 1, call.length), call])
    const plain = Buffer.concat([Buffer.from([0]), call])
    for (let n = 0; n < 300; n++) {
      const bytes = Buffer.from(random.int(2) === 0 ? multiplexed : plain)
      for (let hits = random.int(4); hits > 0; hits--) bytes[1 + random.int(bytes.length - 1)] = random.int(256)
      const cut = random.int(3) === 0 ? bytes.subarray(0, 1 + random.int(bytes.length)) : bytes
      const socket = await dial(fixture, cut)
      socket.on('error', () => {})
      socket.resume()
      if (random.int(2) === 0) socket.end()
      else socket.destroy()
    }
    assert.deepEqual(await fixture.pool.call(fixture.address, 'Status.Ping', {}), {})
    const errors = fixture.log.filter(({ message }) => message === 'RPC failed')
    assert.deepEqual(errors, [])
  })

  for (const carried of ['on a connection of its own', 'on a stream'] as const) {
    test(`a peer that reads no responses gets backpressure and does not affect others: ${carried}`, async () => {
      const large = { Index: 1, LastContact: 0, KnownLeader: true, Keys: ['k'.repeat(1 << 20)] }
      let responded = 0
      const fixture = await open({
        peek() {
          responded += 1
          return large
        },
      })
      const list = METHOD_CODECS['KVS.ListKeys'].args
      const call = encodeCall(1, 'KVS.ListKeys', (w) => list.write(w, { Prefix: '', Seperator: '' }))
      const pending = Buffer.concat(Array.from({ length: 50 }, () => call))
      const opened =
        carried === 'on a stream'
          ? [Buffer.from([4]), head(1, 1, 1, 0), head(0, 0, 1, pending.length)]
          : [Buffer.from([0])]
      const slow = await dial(fixture, Buffer.concat([...opened, pending]))
      slow.on('error', () => {})
      slow.pause()
      await until(() => responded > 0)
      const { Keys } = await fixture.pool.call(fixture.address, 'KVS.ListKeys', { Prefix: '', Seperator: '' })
      assert.equal(Keys![0]!.length, 1 << 20)
      assert.ok(responded < 25, `${responded} responses were produced`)
      if (carried === 'on a connection of its own') {
        slow.resume()
        await until(() => responded === 51)
      }
      slow.destroy()
    })
  }
})
