import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { seededRandom } from '../../../base/random.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { ServerCall } from '../../../serve/grpc/call.ts'
import type { XdsDeps } from './envoy.ts'
import { xdsMethods } from './methods.ts'

test('streams that arrive together are opened in time slices', async () => {
  let [now, ticks] = [0, 0]
  const host = withScheduler({
    // Each step seems to take a millisecond.
    now: () => now++,
    soon: (run: () => void) =>
      void setImmediate(() => {
        ticks += 1
        run()
      }),
    wake: () => () => {},
    interfaces: () => [],
    random: seededRandom(1),
    metrics: NO_METRICS,
    log: silentLog,
  })
  const resolveToken = () => new Promise(() => {})
  const deps = {
    host,
    backend: { self: {}, stopping: new AbortController().signal },
    resolveToken,
    updatesPerSecond: () => 0,
  } as unknown as XdsDeps
  const [delta] = Object.values(xdsMethods(deps))
  const openedAt = await Promise.all(
    Array.from({ length: 100 }, async () => {
      const stream = await delta!.open({ token: '' } as ServerCall)
      stream.close(undefined)
      return ticks
    }),
  )
  assert.ok(new Set(openedAt).size >= 20, `opened in ${new Set(openedAt).size} ticks`)
})
