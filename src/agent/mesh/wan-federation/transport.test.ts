/** Failover between mesh gateways, and the connections that carry gossip packets, on a manual clock. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { silentLog } from '../../../base/logging/log.ts'
import type { Conn, ConnHandler } from '../../../host/host.ts'
import { makeGatewayDialer } from './dialer.ts'
import { makePacketSender } from './packets.ts'

const SERVER = { datacenter: 'dc2', sni: 's.server.dc2.consul' }

function aConn() {
  const conn = {
    packets: [] as number[],
    unsent: 0,
    ended: false,
    handler: undefined as ConnHandler | undefined,
    open(handler: ConnHandler) {
      conn.handler = handler
    },
    write: (frame: Uint8Array) => conn.packets.push(frame[4]!) > 0,
    end() {
      conn.ended = true
    },
    destroy: () => conn.handler?.close(undefined),
    deadline() {},
  }
  return conn
}

function dialing(gateways: string[]) {
  const state = { now: 0, dialed: [] as string[], down: new Set<string>() }
  const dialer = makeGatewayDialer({
    host: {
      now: () => state.now,
      async dial({ host }) {
        state.dialed.push(host)
        if (state.down.has(host)) throw new Error('unreachable')
        return aConn() as unknown as Conn
      },
    },
    tls: { secureNative: async (conn) => conn },
    routes: () => gateways,
  })
  return { state, dial: () => dialer.dial(SERVER, 'consul/rpc-multi') }
}

test('a failed gateway is bypassed at once, and preferred again a minute later', async () => {
  const { state, dial } = dialing(['local:1', 'primary:1'])
  state.down.add('local')
  await dial()
  state.down.clear()
  await dial()
  state.now = 60_000
  await dial()
  assert.deepEqual(state.dialed, ['local', 'primary', 'primary', 'local'])
})

test('the error names the server and what failed at each gateway', async () => {
  const { state, dial } = dialing(['local:1', 'portless'])
  state.down.add('local')
  await assert.rejects(dial(), {
    message:
      'cannot reach s.server.dc2.consul through mesh gateway local:1: unreachable; ' +
      'through mesh gateway portless: address portless: missing port',
  })
})

function sending() {
  const state = { now: 0, conns: [] as ReturnType<typeof aConn>[] }
  const sender = makePacketSender({
    host: { now: () => state.now },
    log: silentLog,
    dial: async () => state.conns[state.conns.push(aConn()) - 1] as unknown as Conn,
  })
  return { state, send: (byte: number) => sender.send('s.dc2', Uint8Array.of(byte)) }
}

test('packets share a connection, which is replaced when it closes or grows old', async () => {
  const { state, send } = sending()
  send(1)
  send(2)
  await settle()
  state.conns[0]!.handler!.end()
  send(3)
  await settle()
  state.now = 90_000
  send(4)
  await settle()
  assert.deepEqual(
    state.conns.map(({ packets }) => packets),
    [[1, 2], [3], [4]],
  )
  assert.ok(state.conns[1]!.ended)
})

test('packets are dropped, not buffered, while a connection is slow to open or to drain', async () => {
  const { state, send } = sending()
  for (let count = 0; count < 100; count++) send(1)
  await settle()
  state.conns[0]!.unsent = 1 << 20
  send(2)
  assert.deepEqual(state.conns[0]!.packets, Array(32).fill(1))
})
