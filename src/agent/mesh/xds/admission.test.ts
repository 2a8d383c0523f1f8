import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withScheduler } from '../../../host/scheduler.ts'
import type { ResourceSet } from '../../../model/envoy/resources.ts'
import type { ProxyListener } from '../proxycfg/proxy-watch.ts'
import { STARTING_PROXIES, withAdmission } from './admission.ts'

test('a crowd of proxies starts as earlier ones get their configuration, are unknown or leave', () => {
  const tasks: (() => void)[] = []
  const host = withScheduler({ now: () => 0, wake: () => () => {}, soon: (run: () => void) => void tasks.push(run) })
  const watches: ProxyListener[] = []
  let [configured, stopped] = [0, 0]
  const configs = withAdmission(host, {
    watch(_, listener) {
      watches.push(listener)
      return () => void stopped++
    },
  })
  const listener = { registration() {}, resources: () => void configured++, failed: assert.fail }
  const stops = Array.from({ length: 100 }, (_, n) =>
    configs.watch({ serviceId: `p${n}`, nodeName: 'n', token: '', envoyVersion: '' }, listener),
  )
  const started = () => {
    while (tasks.length > 0) tasks.shift()!()
    return watches.length
  }
  assert.equal(started(), STARTING_PROXIES.slots)
  watches[0]!.resources({} as ResourceSet)
  watches[1]!.registration(undefined)
  stops[2]!()
  stops[99]!()
  assert.deepEqual([started(), configured, stopped], [STARTING_PROXIES.slots + 3, 1, 1])
})
