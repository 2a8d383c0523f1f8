/**
 * Tests the restrictions on unauthenticated RPCs: which methods a bootstrap connection may call, and argument size
 * limits.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { WATCHES_MAX } from '../../../base/limits/table.ts'
import { TRANSFER_LIMITS } from '../../../base/limits/transfer-budget.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import type { Conn } from '../../../host/host.ts'
import { Scheduler, SLICE_MS, withScheduler } from '../../../host/scheduler.ts'
import { ERRORS } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import { METHOD_CODECS } from '../../../wire/rpc/methods.ts'
import { encodeCall, ResponseReader } from '../../../wire/rpc/rpc.ts'
import { Yamux } from '../../../wire/rpc/yamux.ts'
import { portMeters } from '../../telemetry/meters.ts'
import { ConnectionLost } from './call-stream.ts'
import { CallServer } from './calls.ts'
import type { Duplex } from './duplex.ts'
import { Mux } from './mux.ts'
import { ReplyEncoder } from './reply-encoder.ts'

let now = 0
const DEPS = {
  log: silentLog,
  meters: portMeters(NO_METRICS),
  contain: () => assert.fail('an exception occurred'),
  // Each reading of the clock takes a millisecond.
  encoder: new ReplyEncoder(withScheduler({ now: () => now++, soon: (run) => void setImmediate(run) })),
}

/** @returns the call's error, "" on success; undefined if the stream ends without a response */
async function errorOf(
  methods: 'bootstrap' | 'all',
  method: string,
  bytes = 10,
  thrown?: Error,
): Promise<string | undefined> {
  const called: string[] = []
  const caller = {
    peek: () => undefined,
    async call(name: string) {
      called.push(name)
      if (thrown !== undefined) throw thrown
      return METHOD_CODECS['AutoEncrypt.Sign'].reply.zero()
    },
  } as unknown as Caller
  const reader = new ResponseReader()
  return new Promise((done) => {
    const handler = new CallServer(
      {
        from: 'x',
        unsent: 0,
        whenSent() {},
        consumed() {},
        destroy() {},
        write: (response) => done(reader.push(response)[0]!.header.Error),
        end: () => done(undefined),
      },
      { ...DEPS, caller, methods },
    )
    const args = { Datacenter: 'dc1', CSR: 'x'.repeat(bytes) }
    handler.data(encodeCall(1, method, (w) => METHOD_CODECS['AutoEncrypt.Sign'].args.write(w, args)))
  })
}

test('a bootstrap connection may call only the bootstrap methods', async () => {
  assert.equal(await errorOf('bootstrap', 'AutoEncrypt.Sign'), '')
  assert.equal(await errorOf('bootstrap', 'AutoEncrypt.Foo'), "rpc: can't find method AutoEncrypt.Foo")
  assert.equal(await errorOf('bootstrap', 'KVS.Apply'), "rpc: can't find service KVS.Apply")
  assert.equal(await errorOf('all', 'AutoEncrypt.Sign'), "rpc: can't find service AutoEncrypt.Sign")
  assert.equal(await errorOf('bootstrap', 'AutoEncrypt.Sign', 300_000), undefined)
})

test('a handler that cannot reach another server fails its call, and is not reported as a bug', async () => {
  assert.equal(await errorOf('bootstrap', 'AutoEncrypt.Sign', 10, new ConnectionLost('refused', false)), 'refused')
})

test('oversized arguments of an unauthenticated method are rejected without decoding, and the stream continues', async () => {
  const called: string[] = []
  const caller = {
    peek(method: 'ACL.Login' | 'KVS.Get') {
      called.push(method)
      return METHOD_CODECS[method].reply.zero()
    },
  } as unknown as Caller
  const errors: string[] = []
  const reader = new ResponseReader()
  const duplex = {
    from: 'x',
    unsent: 0,
    whenSent() {},
    consumed() {},
    destroy() {},
    write: (response: Uint8Array) => void errors.push(reader.push(response)[0]!.header.Error),
    end: () => assert.fail('the stream was ended'),
  }
  const reported: string[] = []
  const handler = new CallServer(duplex, {
    ...DEPS,
    caller,
    methods: 'all',
    reportLimit: ({ name }) => void reported.push(name),
  })
  const login = (bytes: number) => {
    const Auth = { AuthMethod: 'jwt', BearerToken: 'x'.repeat(bytes), Meta: null }
    return encodeCall(1, 'ACL.Login', (w) =>
      METHOD_CODECS['ACL.Login'].args.write(w, { Datacenter: 'dc1', Auth }),
    ).slice()
  }
  const sign = encodeCall(2, 'ConnectCA.Sign', (w) =>
    METHOD_CODECS['ConnectCA.Sign'].args.write(w, { CSR: 'A'.repeat(5_000_000) }),
  ).slice()
  const get = encodeCall(3, 'KVS.Get', (w) =>
    METHOD_CODECS['KVS.Get'].args.write(w, { Key: 'k'.repeat(900_000) }),
  ).slice()
  const stream = Buffer.concat([login(8_000_000), login(128 << 10), sign, get])
  for (let at = 0; at < stream.length; at += 65_536) handler.data(stream.subarray(at, at + 65_536))
  assert.deepEqual(errors, [
    'RPC request too large: the arguments of ACL.Login are limited to 262144 bytes',
    '',
    'RPC request too large: the arguments of ConnectCA.Sign are limited to 262144 bytes',
    '',
  ])
  assert.deepEqual(called, ['ACL.Login', 'KVS.Get'])
  assert.deepEqual(reported, ['rpc_argument_size', 'rpc_argument_size'])
})

test('the calls of a crowd are served over several ticks, each stream in order', () => {
  const ticks: (() => void)[] = []
  let clock = 0
  const scheduler = new Scheduler({ now: () => clock, soon: (run) => void ticks.push(run) })
  const { args, reply } = METHOD_CODECS['KVS.Get']
  const served: string[] = []
  const caller = {
    peek(_: string, { Key }: { Key: string }) {
      clock += 1
      served.push(Key)
      return reply.zero()
    },
  } as unknown as Caller
  const duplex = { from: 'x', unsent: 0, whenSent() {}, consumed() {}, destroy() {}, write() {}, end() {} }
  const streams = Array.from(
    { length: 100 },
    () => new CallServer(duplex, { ...DEPS, caller, methods: 'all', host: { now: () => clock, scheduler } }),
  )
  for (const [n, stream] of streams.entries())
    for (const Key of [`${n}a`, `${n}b`]) stream.data(encodeCall(1, 'KVS.Get', (w) => args.write(w, { Key })))
  streams[99]!.close()
  assert.equal(served.length, SLICE_MS)
  while (ticks.length > 0) {
    const before: number = served.length
    ticks.shift()!()
    assert.ok(served.length - before <= SLICE_MS)
  }
  assert.equal(served.length, 198)
  for (let n = 0; n < 99; n++) assert.ok(served.indexOf(`${n}a`) < served.indexOf(`${n}b`))
})

/** A stream on which each call lists that many keys. */
function listingStream(name: string, counts: number[], responses: string[], source: 'peek' | 'call' = 'call') {
  const { args, reply } = METHOD_CODECS['KVS.ListKeys']
  const list = (_: string, { Prefix }: { Prefix: string }) => ({ Keys: Array(Number(Prefix)).fill('k'.repeat(100)) })
  const caller = {
    peek: source === 'peek' ? list : () => undefined,
    call: async (method: string, given: { Prefix: string }) => list(method, given),
  } as unknown as Caller
  const reader = new ResponseReader()
  const duplex = {
    from: name,
    unsent: 0,
    whenSent() {},
    consumed() {},
    destroy() {},
    end() {},
    write(bytes: Uint8Array) {
      for (const { body } of reader.push(bytes)) responses.push(`${name} ${reply.read(body).Keys?.length}`)
    },
  }
  const handler = new CallServer(duplex, { ...DEPS, caller, methods: 'all' })
  for (const count of counts) {
    const given = { ...args.zero(), Prefix: String(count) }
    handler.data(encodeCall(1, 'KVS.ListKeys', (w) => args.write(w, given)).slice())
  }
  return handler
}

for (const source of ['peek', 'call'] as const) {
  test(`large replies are encoded over several ticks and in turn, while small ones pass (${source})`, async () => {
    const responses: string[] = []
    listingStream('a', [50_000, 1], responses, source)
    listingStream('b', [10_000, 2], responses, source)
    listingStream('c', [3], responses, source)
    while (responses.length < 5) await tick()
    assert.deepEqual(responses, ['c 3', 'a 50000', 'a 1', 'b 10000', 'b 2'])
  })
}

test('the large replies of closed streams give up their turn', async () => {
  const responses: string[] = []
  const closing = ['encoding', 'waiting'].map((name) => listingStream(name, [50_000], responses))
  listingStream('open', [10_000], responses)
  await tick()
  for (const handler of closing) handler.close()
  while (responses.length < 1) await tick()
  assert.deepEqual(responses, ['open 10000'])
})

test("another server's large replies wait until it has read the earlier ones, while small ones pass", async (t) => {
  const { responseBytes } = TRANSFER_LIMITS
  TRANSFER_LIMITS.responseBytes = 1 << 20
  t.after(() => Object.assign(TRANSFER_LIMITS, { responseBytes }))
  const { args } = METHOD_CODECS['KVS.ListKeys']
  const peek = (_: string, { Prefix }: { Prefix: string }) => ({ Keys: Array(Number(Prefix)).fill('k'.repeat(100)) })
  const caller = { peek } as unknown as Caller
  const client = new Yamux({ role: 'client', now: 0 })
  /** Bytes by stream. */
  const received = new Map<number, number>()
  const output: Uint8Array[] = []
  const conn = { unsent: 0, write: (bytes: Uint8Array) => output.push(bytes) > 0, cork() {}, uncork() {} } as Conn
  const host = withScheduler({ now: () => 0, wake: () => () => {}, soon: (run: () => void) => void setImmediate(run) })
  const serve = (duplex: Duplex) => new CallServer(duplex, { ...DEPS, caller, methods: 'all' })
  const server = new Mux({ host, conn, role: 'server', from: 'peer', serve, closed() {} })
  async function exchange(reads: boolean): Promise<void> {
    for (let n = 0; n < 100; n++) {
      for (const bytes of client.take()) server.handler.data(bytes)
      await tick()
      for (const event of output.splice(0).flatMap((bytes) => client.receive(bytes))) {
        if (event.kind !== 'data') continue
        received.set(event.stream, (received.get(event.stream) ?? 0) + event.bytes.length)
        if (reads) client.consumed(event.stream, event.bytes.length)
      }
    }
  }
  function list(count: number): number {
    const stream = client.open()!
    const given = { ...args.zero(), Prefix: String(count) }
    client.write(stream, encodeCall(1, 'KVS.ListKeys', (w) => args.write(w, given)).slice())
    return stream
  }

  const first = list(10_000)
  await exchange(false)
  const [large, medium, small] = [list(10_000), list(1000), list(1)]
  await exchange(false)
  assert.deepEqual([...received.keys()], [first, small])
  client.consumed(first, received.get(first)!)
  await exchange(true)
  assert.ok(received.get(first)! > 1_000_000 && received.get(medium)! > 100_000)
  assert.equal(received.get(large), received.get(first))
})

test('beyond the limit of a connection, a blocking query is refused and other calls are not', async () => {
  const { args, reply } = METHOD_CODECS['KVS.Get']
  const watches = new Set(Array.from({ length: WATCHES_MAX - 1 }, () => ({}) as CallServer))
  const caller = {
    peek: (_: string, { MinQueryIndex }: { MinQueryIndex: number }) => (MinQueryIndex ? undefined : reply.zero()),
    call: () => new Promise(() => {}),
  } as unknown as Caller
  const errors: string[] = []
  const write = (bytes: Uint8Array) => void errors.push(new ResponseReader().push(bytes)[0]!.header.Error)
  const duplex = { from: 'x', unsent: 0, whenSent() {}, consumed() {}, destroy() {}, write, end() {} }
  function get(MinQueryIndex: number): CallServer {
    const stream = new CallServer(duplex, { ...DEPS, caller, methods: 'all', watches })
    stream.data(encodeCall(1, 'KVS.Get', (w) => args.write(w, { Key: 'k', MinQueryIndex })))
    return stream
  }
  const last = get(1)
  get(1)
  get(0)
  last.close()
  get(1)
  assert.deepEqual(errors, [ERRORS['retry-elsewhere'].text, ''])
})
