import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import type { Conn, ConnHandler } from '../../../host/host.ts'
import { SLICE_MS, withScheduler } from '../../../host/scheduler.ts'
import { bindServerPort, type ServerPortDeps } from './accept.ts'

const GRPC = 8
const CROWD = 100
const unused = () => assert.fail('not expected')

test('connections that end at once are closed over several ticks, unless they close first', async () => {
  const ticks: (() => void)[] = []
  let [now, ended] = [0, 0]
  let accept: (conn: Conn) => void = unused
  const host = withScheduler({
    now: () => now,
    soon: (run: () => void) => void ticks.push(run),
    wake: () => () => {},
    metrics: NO_METRICS,
    async listen(_: unknown, onConn: typeof accept) {
      accept = onConn
      return {}
    },
  }) as unknown as ServerPortDeps['host']
  const limits = { connsPerClientMax: 0, handshakeMs: 0 }
  const port = await bindServerPort({ host, log: silentLog, bind: { host: '127.0.0.1', port: 0 }, limits })
  function end(): void {
    now += 1
    ended += 1
  }
  const grpc = () => ({ data() {}, end, close() {} })
  port.open({ caller: { call: unused, peek: unused }, snapshot: unused, raft: unused, grpc })
  const handlers: ConnHandler[] = []
  const conn = {
    remote: { host: '127.0.0.1', port: 1 },
    deadline() {},
    open: (each: ConnHandler) => handlers.push(each),
  }
  for (let i = 0; i < CROWD; i++) accept(conn as unknown as Conn)
  for (const handler of handlers) handler.data(Uint8Array.of(GRPC))

  for (const handler of handlers) handler.end()
  assert.equal(ended, SLICE_MS)
  handlers.at(-1)!.close(undefined)
  while (ticks.length > 0) ticks.shift()!()
  assert.equal(ended, CROWD - 1)
})
