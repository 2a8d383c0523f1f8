import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Fields, silentLog } from '../../base/logging/log.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import type { Scheduler } from '../../host/scheduler.ts'
import { NO_QUERY, TEMPLATE_TYPE } from '../../model/catalog/prepared-query.ts'
import { watchUnusableTemplates } from './unusable-templates.ts'

const template = (Service: string) => ({
  ...NO_QUERY,
  ID: '11111111-1111-1111-1111-111111111111',
  Name: 'geo-',
  Template: { ...NO_QUERY.Template, Type: TEMPLATE_TYPE },
  Service: { ...NO_QUERY.Service, Service },
})

test('a restored template that cannot be executed is logged every 30 seconds, until it is corrected', () => {
  const store = makeStore(memoryRows())
  let now = 0
  const timers: { at: number; run(): void }[] = []
  const wake = (at: number, run: () => void) => {
    timers.push({ at, run })
    return () => {}
  }
  const runTimer = () => {
    const { at, run } = timers.shift()!
    now = at
    run()
  }
  const scheduler = { defer: (_: string, step: () => void) => step() } as unknown as Scheduler
  const logged: string[] = []
  const error = (_: string, fields?: Fields) => void logged.push(`${now} ${fields?.name} ${fields?.error}`)
  watchUnusableTemplates({ host: { now: () => now, wake, scheduler }, store, log: { ...silentLog, error } })

  store.restore(1, (txn) => txn.put('prepared-queries', template('\x24{upper("a")}')))
  runTimer()
  runTimer()
  assert.match(logged.join('\n'), /^0 geo- .*unknown function called: upper\n30000 geo- .*$/)

  store.apply(2, { type: 'PreparedQuery', body: { Op: 'update', Query: template('web') } })
  runTimer()
  assert.deepEqual([logged.length, timers.length], [2, 0])
})
