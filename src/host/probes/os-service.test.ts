/** OS service checks, with a script in place of systemctl. */
import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseUnitState, probeOsService } from './os-service.ts'

test('running is passing, stopped is critical, and other states are a warning', () => {
  for (const [load, state, status, output] of [
    ['loaded', 'active', 'passing', 'Service "nginx" is healthy'],
    ['loaded', 'reloading', 'passing', 'Service "nginx" is healthy'],
    ['loaded', 'inactive', 'critical', 'service status: inactive - OS Service unhealthy'],
    ['loaded', 'failed', 'critical', 'service status: failed - OS Service unhealthy'],
    ['not-found', 'inactive', 'critical', 'systemd has no service named "nginx"'],
    ['loaded', 'activating', 'warning', 'service status: activating'],
  ] as const) {
    assert.deepEqual(parseUnitState('nginx', `LoadState=${load}\nActiveState=${state}\n`), { status, output })
  }
  assert.deepEqual(parseUnitState('nginx', 'hm'), { status: 'warning', output: 'service status: unknown' })
})

test('the service name is passed as an operand, even if it looks like a flag', {
  skip: process.platform !== 'linux',
}, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-systemctl-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const systemctl = join(folder, 'systemctl')
  writeFileSync(
    systemctl,
    '#!/bin/sh\n[ "$#$1$3$4" = "4show----help" ] && echo ActiveState=active && exit\necho no bus; exit 1\n',
  )
  chmodSync(systemctl, 0o755)
  const check = (name: string, program = systemctl) =>
    probeOsService({ kind: 'os_service', name, timeout: 60_000 }, new AbortController().signal, program)
  assert.equal((await check('--help')).status, 'passing')
  assert.deepEqual(await check('nginx'), { status: 'warning', output: 'error querying service status: no bus\n' })
  assert.equal((await check('nginx', 'no-such-systemctl')).status, 'critical')
})
