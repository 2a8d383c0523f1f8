/** A server that cannot run read workers says so whenever its configuration asks for them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openReadWorkers } from './open.ts'

for (const min of [0, 1]) {
  test(`without threads, a start with at least ${min} workers logs ${min} warnings, and so does a reload`, () => {
    const warnings: string[] = []
    const handlers: ((config: object) => void)[] = []
    const config = { audit: [], acl: {}, readWorkers: { min } }
    const host = { log: { warn: (message: string) => warnings.push(message) } }
    const reloads = { onReload: (handler: (config: object) => void) => handlers.push(handler) }
    assert.equal(openReadWorkers({ config, host, reloads } as never, {} as never), undefined)
    const expected = Array(min).fill('read workers are disabled')
    assert.deepEqual(warnings.splice(0), expected)
    for (const reload of handlers) reload(config)
    assert.deepEqual(warnings, expected)
  })
}
