import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../../test/support/fast-check.ts'
import { parseServiceQuery, serviceQuery } from './windows-services.ts'

const report = (state: number, [name, type, label] = ['SERVICE_NAME', 'TYPE', 'STATE']) =>
  `\r\n${name}: web \r\n        ${type}   : 1  KERNEL_DRIVER  \r\n        ${label}   : ${state}  X \r\n` +
  '                (STOPPABLE, NOT_PAUSABLE)\r\n        WIN32_EXIT_CODE    : 4  (0x4)\r\n'

test('running is passing, stopped and paused are critical, and other states are a warning', () => {
  for (const [state, status, output] of [
    [1, 'critical', 'service status: Stopped - OS Service unhealthy'],
    [2, 'warning', 'service status: StartPending'],
    [3, 'warning', 'service status: StopPending'],
    [4, 'passing', 'Service "web" is healthy'],
    [5, 'warning', 'service status: ContinuePending'],
    [6, 'warning', 'service status: PausePending'],
    [7, 'critical', 'service status: Paused - OS Service unhealthy'],
    [8, 'warning', 'service status: 8'],
  ] as const) {
    assert.deepEqual(parseServiceQuery('web', 0, report(state)), { status, output })
  }
})

test('the result does not depend on the display language', async () => {
  const label = fc.string({ unit: 'grapheme' }).filter((text) => !/[:\n]/.test(text))
  const property = fc.property(fc.tuple(label, label, label), fc.integer({ min: 1, max: 7 }), (labels, state) =>
    assert.deepEqual(parseServiceQuery('web', 0, report(state, labels)), parseServiceQuery('web', 0, report(state))),
  )
  await fc.assert(property, { seed: 1 })
})

test('a failed query is a warning, explained by its exit code', () => {
  assert.deepEqual(parseServiceQuery('web', 1060, '[SC] EnumQueryServicesStatus:OpenService FEHLER 1060:'), {
    status: 'warning',
    output: 'error accessing service: The specified service does not exist as an installed service.',
  })
  assert.equal(parseServiceQuery('web', 1722, report(4)).output, 'error accessing service: Windows error 1722')
  assert.deepEqual(parseServiceQuery('web', 0, 'hm\r\n'), {
    status: 'warning',
    output: 'error querying service status: hm',
  })
})

test('a name is never passed as an option, which would list other services', () => {
  for (const name of ['state=all', 'TYPE= driver', '\\\\host', '/?']) assert.ok('status' in serviceQuery(name), name)
  assert.deepEqual((serviceQuery('MSSQL$A b') as string[]).slice(1), ['query', 'MSSQL$A b'])
})
