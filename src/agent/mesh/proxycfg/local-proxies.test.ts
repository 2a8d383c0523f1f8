/** Tests what a proxy's configuration takes from the agent's local state. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { webProxy } from '../../../core/local/local.testing.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { LocalService } from '../../../serve/backend.ts'
import { UNRESTRICTED } from '../../acl/resolved-token.ts'
import { makeProxyConfigs, type ProxyConfigsDeps } from './proxy-configs.ts'

test('a proxy is not configured until its central configuration is merged', async () => {
  let local: LocalService = { service: webProxy(), token: '', awaitingDefaults: true }
  const waiting: ((changed: boolean) => void)[] = []
  let reads = 0
  const read = () => new Promise(() => void reads++)
  const self = {
    nodeName: 'n1',
    datacenter: 'dc1',
    domain: 'consul.',
    services: () => [local],
    nextChange: () => new Promise((done) => waiting.push(done)),
  }
  const configs = makeProxyConfigs({
    host: withScheduler({ now: () => 0, wake: () => () => {}, soon: queueMicrotask, random: seededRandom(1) }),
    backend: { self, call: read, leaf: read, stopping: new Cancellation() },
    resolveToken: () => UNRESTRICTED,
    ipv6: false,
    watchDefaultAllow(publish: (allows: boolean) => void) {
      publish(false)
      return () => {}
    },
    log: silentLog,
  } as unknown as ProxyConfigsDeps)
  const registrations: unknown[] = []
  const stop = configs.watch(
    { serviceId: 'web-proxy', nodeName: '', token: '', envoyVersion: '' },
    {
      registration: (service) => void registrations.push(service?.ID),
      resources: () => assert.fail(),
      failed: assert.ifError,
    },
  )
  await settle()
  assert.deepEqual([registrations, reads], [['web-proxy'], 0])

  local = { service: local.service, token: '' }
  for (const wake of waiting.splice(0)) wake(true)
  await settle()
  assert.ok(reads > 0, 'the generator has started')
  stop()
})
