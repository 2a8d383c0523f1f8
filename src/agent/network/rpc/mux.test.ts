/** Tests how a multiplexed connection batches its writes, and bounds the responses that its client does not read. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { afterOn, makeTransfers } from '../../../base/limits/transfers.ts'
import type { Conn } from '../../../host/host.ts'
import { Yamux } from '../../../wire/rpc/yamux.ts'
import type { Duplex } from './duplex.ts'
import { Mux, type MuxDeps } from './mux.ts'

/** One side of a connection, whose event loop ticks the test ends. */
function side(role: 'client' | 'server', serve?: MuxDeps['serve']) {
  const writes: Uint8Array[] = []
  const immediates: (() => void)[] = []
  const host = { now: () => 0, wake: () => () => {}, soon: (run: () => void) => void immediates.push(run) }
  const conn = { write: (bytes: Uint8Array) => writes.push(bytes) > 0 } as Conn
  const mux = new Mux({ host, conn, role, from: 'peer', closed() {}, ...(serve && { serve }) })
  return {
    mux,
    /** @returns the tick's only write */
    endTick(): Uint8Array {
      for (const run of immediates.splice(0)) run()
      assert.equal(writes.length, 1)
      return writes.pop()!
    },
  }
}

test('the requests of a tick are one write, even if responses arrive between them, and so are their responses', () => {
  const served: Duplex[] = []
  const responses: number[] = []
  const ignore = { end() {}, close() {} }
  const server = side('server', (duplex) => {
    served.push(duplex)
    return { ...ignore, data: (bytes) => duplex.write(bytes) }
  })
  const client = side('client')
  const request = (n: number) =>
    client.mux.open(() => ({ ...ignore, data: (bytes) => responses.push(...bytes) }))!.write(Uint8Array.of(n))

  request(1)
  request(2)
  server.mux.handler.data(client.endTick())
  request(3)
  client.mux.handler.data(server.endTick())
  request(4)
  server.mux.handler.data(client.endTick())
  client.mux.handler.data(server.endTick())
  // Responses that take until a later tick.
  for (const duplex of served) duplex.write(Uint8Array.of(9))
  client.mux.handler.data(server.endTick())
  assert.deepEqual(responses, [1, 2, 3, 4, 9, 9, 9, 9])
})

test('a client that gives its streams no window loses them: over the budget soon, and otherwise after the timeout', () => {
  let now = 0
  const timers = new Set<{ at: number; run(): void }>()
  const wake = (at: number, run: () => void) => {
    const timer = { at, run }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const host = { now: () => now, wake, soon: (run: () => void) => void wake(now, run) }
  const reported: string[] = []
  const reportLimit = ({ name }: { name: string }) => void reported.push(name)
  const { responses } = makeTransfers('RPC', reportLimit, afterOn(host), { requestBytes: 0, responseBytes: 4 << 20 })
  const client = new Yamux({ role: 'client', now })
  const write = (bytes: Uint8Array) => client.receive(bytes.slice()) !== undefined
  const conn = { remote: { host: 'a', port: 1 }, unsent: 0, write, cork() {}, uncork() {} } as Conn
  const served: Duplex[] = []
  const serve = (duplex: Duplex) => {
    served.push(duplex)
    return { data: () => duplex.write(new Uint8Array(2 << 20)), end() {}, close() {} }
  }
  const mux = new Mux({ host, conn, role: 'server', from: 'a:1', serve, closed() {}, reportLimit, responses })
  function advance(ms: number): void {
    for (const end = now + ms; now < end; now += 100) {
      for (const chunk of client.take()) mux.handler.data(chunk.slice())
      for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.run()
    }
  }
  const request = () => client.write(client.open()!, Uint8Array.of(1))

  for (let n = 0; n < 3; n++) request()
  client.open()
  advance(1_000)
  assert.deepEqual([mux.streams, served[3]!.unsent], [4, Number.POSITIVE_INFINITY])
  advance(20_000)
  assert.deepEqual([mux.streams, served[3]!.unsent, responses.bytes], [1, 0, 0])
  request()
  advance(290_000)
  assert.equal(mux.streams, 2)
  advance(70_000)
  assert.deepEqual([mux.streams, reported], [1, ['rpc_response_memory', 'rpc_response_timeout']])
})
