/** Listeners on `0.0.0.0` and `::`: both families, plain IPv4 peers, and the source address of UDP replies. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { on, once } from 'node:events'
import { connect } from 'node:net'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import type { Listener } from '../host.ts'
import { listenHttp } from '../http-server/http.ts'
import { isLinux } from '../process/platform/os.ts'
import { openSharedUdp, shareUdp } from '../workers/shared-udp.ts'
import { loadLibc } from './libc.ts'
import { listenMessages } from './net.ts'
import { listenStream } from './stream.ts'
import { BUSY_PACKETS, listenUdp, type UdpReceiver } from './udp.ts'
import { listenPerAddress } from './udp-per-address.ts'
import { bindDualStack, withoutCovered } from './wildcard.ts'

const HAS_FFI = loadLibc() !== undefined
/** Linux routes all of 127/8 to the loopback interface, which lists only the first address. */
const TARGETS = ['127.0.0.1', '::1', ...(HAS_FFI ? ['127.0.0.77', '127.0.0.78'] : [])]
const loopbackOf = (target: string) => (target.includes(':') ? '::1' : '127.0.0.1')

/** Replies with the sender's address: at once, later, or both. */
const whoAmI: UdpReceiver = (bytes, from, port) => {
  const reply = () => port.send(Buffer.from(from.host), from)
  const when = Buffer.from(bytes).toString()
  if (when !== 'late') reply()
  if (when !== 'now') setImmediate(reply)
}

/** Sends all packets at once, and checks the source and content of each reply. */
async function assertReplies(t: TestContext, port: number, target: string, packets = ['now', 'late', 'twice']) {
  const client = createSocket(target.includes(':') ? 'udp6' : 'udp4')
  t.after(() => client.close())
  const messages = on(client, 'message')
  await once(client.bind(0, loopbackOf(target)), 'listening')
  for (const packet of packets) client.send(packet, port, target)
  for (let left = packets.length + packets.filter((packet) => packet === 'twice').length; left > 0; left--) {
    const [bytes, from] = (await messages.next()).value ?? []
    assert.deepEqual([from.address, String(bytes)], [target, loopbackOf(target)])
  }
}

for (const host of ['0.0.0.0', '::']) {
  test(`UDP replies leave from the address that was asked: ${host}`, async (t) => {
    const udp = await listenUdp({ host, port: 0 }, whoAmI, { replies: true })
    t.after(() => udp.close())
    const { port } = udp.address
    assert.equal(udp.address.host, host)
    for (const target of TARGETS) await assertReplies(t, port, target)
    const burst = Array.from({ length: 20 }, (_, i) => (i % 3 === 0 ? 'late' : 'now'))
    for (let sent = 0; sent < BUSY_PACKETS; sent += burst.length) {
      await Promise.all(TARGETS.map((target) => assertReplies(t, port, target, burst)))
    }

    const shared = shareUdp(udp)
    assert.equal(shared !== undefined, HAS_FFI)
    if (shared === undefined) return
    udp.pause?.()
    const worker = await openSharedUdp(shared, whoAmI)
    t.after(() => worker.close())
    for (const target of TARGETS) await assertReplies(t, port, target)
    await worker.close()
    udp.resume?.()
    await assertReplies(t, port, '127.0.0.77')
  })

  test(`a gossip socket exchanges packets with both families: ${host}`, async (t) => {
    const udp = await listenUdp({ host, port: 0 }, (bytes, from, port) => whoAmI(bytes, { ...from }, port))
    t.after(() => udp.close())
    t.mock.method(performance, 'now', () => 0)
    const burst = Array.from({ length: 32 }, () => 'now')
    for (let sent = 0; sent <= BUSY_PACKETS; sent += burst.length) {
      for (const target of ['127.0.0.1', '::1']) await assertReplies(t, udp.address.port, target, burst)
    }
  })

  test(`TCP listeners accept both families, and see IPv4 clients as IPv4: ${host}`, async (t) => {
    const at = { host, port: 0 }
    const protocols: [Listener, request: string][] = [
      [
        await listenHttp(at, Number, ({ remote }) => ({ status: 200, headers: [], body: `<${remote.host}>` })),
        'GET / HTTP/1.0\r\n\r\n',
      ],
      [await listenMessages(at, (_message, from) => Buffer.from(`<${from.host}>`)), '\0\x01?'],
      [await listenStream(at, (conn) => conn.write(Buffer.from(`<${conn.remote.host}>`))), ''],
    ]
    t.after(() => Promise.all(protocols.map(([listener]) => listener.close())))
    for (const [{ address }, request] of protocols) {
      assert.equal(address.host, host)
      for (const target of ['127.0.0.1', '::1']) {
        const client = connect(address.port, target)
        client.write(request)
        const [response] = await once(client, 'data')
        client.destroy()
        assert.equal(/<(.*)>/.exec(String(response))?.[1], target)
      }
    }
  })
}

test('0.0.0.0 is bound to IPv4 alone if IPv6 is missing or its port is taken', async (t) => {
  const withoutIpv6 = async (host: string) =>
    host === '::' ? Promise.reject(Object.assign(new Error('no IPv6'), { code: 'EAFNOSUPPORT' })) : host
  for (const host of ['0.0.0.0', '::']) assert.equal(await bindDualStack(host, withoutIpv6), '0.0.0.0')

  const other = await listenStream({ host: '::1', port: 0 }, (conn) => conn.destroy())
  t.after(() => other.close())
  const at = { host: '0.0.0.0', port: other.address.port }
  const own = await listenMessages(at, () => undefined)
  t.after(() => own.close())
  await assert.rejects(
    listenMessages(at, () => undefined),
    { code: 'EADDRINUSE' },
  )
  assert.deepEqual(withoutCovered(['0.0.0.0', '::1', 'unix:///a', '::']), ['0.0.0.0', 'unix:///a'])
})

test('without packet information, an address that appears later gets its own socket', async (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] })
  const added = isLinux ? '127.0.0.77' : '::1'
  const addresses = ['127.0.0.1']
  const bound = Promise.withResolvers<void>()
  async function listen(at: Listener['address']) {
    const udp = await listenUdp(at, whoAmI)
    if (at.host === added) bound.resolve()
    return udp
  }
  const udp = await listenPerAddress({ host: '0.0.0.0', port: 0 }, listen, () => addresses)
  t.after(() => udp.close())
  addresses.push(added)
  t.mock.timers.tick(5_000)
  await bound.promise
  for (const target of addresses) await assertReplies(t, udp.address.port, target)
})

test('UDP behaves the same without node:ffi', { skip: !HAS_FFI }, async () => {
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const flags = [
    '--no-experimental-ffi',
    '--test-reporter=tap',
    '--test-name-pattern=UDP replies',
    import.meta.filename,
  ]
  const { stdout } = await promisify(execFile)(process.execPath, flags, { env })
  assert.match(stdout, /# pass 2\n# fail 0\n/)
})
