/**
 * Runs everything that opens files or spawns processes with 0 to 24 free descriptors, in a fresh process so that first
 * use is covered.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { silentLog } from '../../base/logging/log.ts'
import { openLogger } from '../../cli/agent/syslog-program.ts'
import { nodeHost } from '../node.ts'
import { systemCertificates } from '../tls/system-certificates.ts'
import { isProgram } from './platform/commands.ts'

const CHILD = 'exhaust-descriptors'
/** A DNS header whose echo counts as a response. */
const SERVFAIL = Uint8Array.of(0, 0, 0x80, 2, 0, 0, 0, 0, 0, 0, 0, 0)

async function exhaust(): Promise<void> {
  const host = nodeHost(silentLog)
  const never = new AbortController().signal
  const echo = await host.udp({ host: '127.0.0.1', port: 0 }, (bytes, from, port) => port.send(bytes, from))
  const roots = (await systemCertificates()).length
  const script = { kind: 'script', bytes: Buffer.from('#!/bin/sh\n') } as const
  const attempts: Record<string, () => Promise<boolean>> = {
    check: async () =>
      (await host.probe({ kind: 'script', args: ['true'], timeout: 60_000, outputMax: 9 }, never)).status === 'passing',
    exec: async () => (await host.run(script, () => {}, never)) === 0,
    recursor: () =>
      host.exchange!('udp', echo.address, SERVFAIL, 60_000).then(
        () => true,
        () => false,
      ),
    roots: () =>
      systemCertificates().then(
        ({ length }) => length === roots || assert.fail('an incomplete list'),
        () => false,
      ),
  }
  const held: number[] = []
  assert.throws(() => {
    for (;;) held.push(openSync('/dev/null', 'r'))
  }, /EMFILE/)
  for (const [name, attempt] of Object.entries(attempts)) assert.equal(await attempt(), false, name)
  assert.match(await new Promise<string>((failed) => openLogger('local0', 'test', failed)), /EMFILE/)
  for (let free = 1; free <= 24; free++) {
    closeSync(held.pop()!)
    for (const attempt of Object.values(attempts)) await attempt()
  }
  for (const fd of held) closeSync(fd)
  for (const [name, attempt] of Object.entries(attempts)) assert.equal(await attempt(), true, name)
  await echo.close()
}

if (process.argv[2] === CHILD) await exhaust()
else {
  const skip = !(await isProgram('prlimit')) && 'needs prlimit (util-linux)'
  test('script checks, exec, recursors, system CAs and syslog survive EMFILE and recover', {
    skip,
  }, async () => {
    const node = [process.execPath, '--conditions=proconsul-source']
    await promisify(execFile)('prlimit', ['--nofile=256', ...node, import.meta.filename, CHILD], { timeout: 120_000 })
  })
}
