/** Tests, in virtual time, how fast large replies cross a long path, and how long they delay the other calls. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drain } from '../../../base/slices.ts'
import type { Conn, ConnHandler } from '../../../host/host.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { CallReader, encodeResponse } from '../../../wire/rpc/rpc.ts'
import { WINDOW_BYTES } from '../../../wire/rpc/yamux.ts'
import { GROWTH_BYTES_MAX } from '../../../wire/rpc/yamux-growth.ts'
import { text } from '../../../wire/schema.ts'
import { CallStream, type StreamOwner } from './call-stream.ts'
import type { Duplex } from './duplex.ts'
import { Mux } from './mux.ts'

const ROUND_TRIP_MS = 200
const PACKET_BYTES = 16 << 10

/** A caller and a server, whose reply to a call has as many bytes as the call's sequence number. */
function openPath(bytesPerMs: number) {
  let now = 0
  const timers = new Set<{ at: number; run(): void }>()
  const wake = (at: number, run: () => void) => {
    const timer = { at, run }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const host = withScheduler({ now: () => now, wake, soon: (run: () => void) => void wake(now, run) })
  const inFlight = { bytes: 0, bytesMax: 0 }

  function connTo(peer: () => ConnHandler): Conn {
    let freeAt = 0
    function write(bytes: Uint8Array): boolean {
      for (let at = 0; at < bytes.length; at += PACKET_BYTES) {
        const packet = bytes.subarray(at, at + PACKET_BYTES)
        freeAt = Math.max(freeAt, now) + packet.length / bytesPerMs
        inFlight.bytes += packet.length
        wake(freeAt + ROUND_TRIP_MS / 2, () => {
          inFlight.bytes -= packet.length
          peer().data(packet)
        })
      }
      inFlight.bytesMax = Math.max(inFlight.bytesMax, inFlight.bytes)
      return true
    }
    return { write, unsent: 0, cork() {}, uncork() {} } as Conn
  }

  function serve(duplex: Duplex) {
    const reader = new CallReader()
    function data(bytes: Uint8Array): void {
      for (const { header } of reader.push(bytes))
        duplex.write(
          drain(encodeResponse(header.Seq, header.ServiceMethod, (w) => text.write(w, 'x'.repeat(header.Seq)))),
        )
    }
    return { data, end: () => duplex.end(), close() {} }
  }

  const common = { host, from: 'peer', closed() {} }
  const mux: Mux = new Mux({ ...common, role: 'client', conn: connTo(() => server.handler) })
  const server: Mux = new Mux({ ...common, role: 'server', conn: connTo(() => mux.handler), serve })
  const owner: StreamOwner = { address: 'peer', mux, idleMax: 32, idle: [], usedAt: 0 }

  function runUntil(isDone: () => boolean): void {
    while (!isDone()) {
      const next = [...timers].reduce((first, each) => (each.at < first.at ? each : first))
      timers.delete(next)
      now = next.at
      next.run()
    }
  }

  /** @returns a function that waits for the reply, and returns how long it took */
  function call(bytes: number): () => number {
    const sentAt = now
    let tookMs: number | undefined
    function resolve(reply: unknown): void {
      assert.equal((reply as string).length, bytes)
      tookMs = now - sentAt
    }
    const stream = owner.idle.pop() ?? new CallStream(host, owner)
    stream.call(bytes, {}, { method: 'Status.Leader', condition: undefined, resolve, reject: assert.ifError })
    return () => {
      runUntil(() => tookMs !== undefined)
      return tookMs!
    }
  }
  return { call, inFlight }
}

test('a reply of 4 MB takes four round trips instead of sixteen', () => {
  const tookMs = openPath(125_000).call(4_000_000)()
  assert.ok(tookMs < 4 * ROUND_TRIP_MS, `${tookMs} ms`)
})

test('the windows of a connection grow within one bound, and later calls can use it again', () => {
  const { call, inFlight } = openPath(125_000)
  const streams = 8
  for (const wait of Array.from({ length: streams }, () => call(4_000_000))) wait()
  const headerBytes = 4096
  assert.ok(inFlight.bytesMax <= streams * WINDOW_BYTES + GROWTH_BYTES_MAX + headerBytes, `${inFlight.bytesMax} bytes`)
  call(1)()
  // The streams that wait for these are not the ones that have grown.
  for (let i = 0; i < streams; i++) call(1)
  const tookMs = call(4_000_000)()
  assert.ok(tookMs < 4 * ROUND_TRIP_MS, `${tookMs} ms`)
})

test('on a slow link the window does not grow, so a small reply waits for no more than before', () => {
  const bytesPerMs = 250
  const { call } = openPath(bytesPerMs)
  call(4_000_000)
  for (let i = 0; i < 10; i++) {
    const tookMs = call(1)()
    assert.ok(tookMs <= 1.05 * (ROUND_TRIP_MS + WINDOW_BYTES / bytesPerMs), `${tookMs} ms`)
  }
})
