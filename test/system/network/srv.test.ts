/** `provider=srv` follows `/etc/resolv.conf` as it changes. The file runs itself in namespaces, with a file of its own. */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { decode, encode, RECURSION_AVAILABLE } from 'dns-packet'
import { discoverSrv } from '../../../src/agent/network/discover/srv.ts'
import { silentLog } from '../../../src/base/logging/log.ts'
import { nodeHost } from '../../../src/host/node.ts'
import { namespacesUnavailable } from '../../support/namespaces.ts'

const INSIDE = '--inside'

/** Knows the service only in this domain, at this port. */
async function serveNames(address: string, domain: string, port: number): Promise<void> {
  const server = createSocket('udp4').on('message', (bytes, from) => {
    const { id, questions = [] } = decode(bytes)
    const { name } = questions[0]!
    const answers =
      name === `_consul._tcp.dc1.${domain}` ? [{ name, type: 'SRV', data: { target: 'a.test', port } } as const] : []
    server.send(
      encode({ type: 'response', id, flags: RECURSION_AVAILABLE, questions, answers }),
      from.port,
      from.address,
    )
  })
  await once(server.bind(53, address).unref(), 'listening')
}

async function printLookups(file: string): Promise<void> {
  writeFileSync(file, '')
  execFileSync('ip', ['link', 'set', 'lo', 'up'])
  execFileSync('mount', ['--bind', file, '/etc/resolv.conf'])
  await Promise.all([serveNames('127.0.0.2', 'old.test', 1), serveNames('127.0.0.3', 'newer.test', 2)])
  const deps = { host: nodeHost(silentLog), signal: new AbortController().signal }
  for (const text of ['nameserver 127.0.0.2\nsearch old.test', 'nameserver 127.0.0.3\nsearch x.test newer.test']) {
    writeFileSync(file, text)
    process.stdout.write(`${await discoverSrv({ service: 'consul', domain: 'dc1' }, deps as never)} `)
  }
}

if (process.argv[2] === INSIDE) await printLookups(process.argv[3]!)
else {
  test('each lookup takes the current name servers and search domains', {
    skip: namespacesUnavailable(),
  }, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-srv-'))
    t.after(() => rmSync(folder, { recursive: true }))
    const program = [
      process.execPath,
      '--conditions=proconsul-source',
      import.meta.filename,
      INSIDE,
      join(folder, 'conf'),
    ]
    const options = { env: { PATH: process.env.PATH }, timeout: 120_000 }
    const { stdout } = await promisify(execFile)('unshare', ['--net', '--mount', ...program], options)
    assert.equal(stdout, 'a.test:1 a.test:2 ')
  })
}
