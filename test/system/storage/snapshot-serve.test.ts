/** Uses strace to check that `consul snapshot serve` connects to nothing and writes no file, whatever it is asked. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { encryptBackup } from '../../../src/host/backup/envelope.ts'
import { readKeyFile } from '../../../src/host/encryption/key-file.ts'
import { operationsOf } from '../../../src/serve/http/framework/endpoint.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { queryDns } from '../../support/dns-client.ts'
import { CONSUL, Launched, ROOT } from '../../support/launch.ts'

const skip = spawnSync('strace', ['true']).status !== 0 && 'needs strace, and permission to trace processes'

const ENDLESS = ['/v1/agent/monitor', '/v1/agent/metrics/stream']
const NAMES = ['web.service.consul', 'web.service.dc2.consul', 'other.test']
const WRITES = /O_WRONLY|O_RDWR|O_CREAT|^\d+ +(creat|mkdir|mknod|rename|link|symlink|unlink|truncate)/
const NOT_A_FILE = /"(\/dev\/null|\/proc\/self\/comm)"/

async function askEverything(output: string): Promise<void> {
  const [, http, dns, token] = /HTTP: +(\S+).*DNS: +\S+:(\d+).*Token: +(\S+)/s.exec(output)!
  async function statusOf(method: string, path: string): Promise<number> {
    const response = await fetch(http + path, { method, headers: { 'X-Consul-Token': token! } })
    await response.arrayBuffer()
    return response.status
  }
  for (const path of ['/v1/peering/other', '/ui/']) assert.equal(await statusOf('GET', path), 200)
  for (const { method, path } of ROUTES.flatMap(operationsOf).filter(({ path }) => !ENDLESS.includes(path))) {
    for (const query of ['', '?dc=dc2']) await statusOf(method, path.replace(/{.*}/, 'web') + query)
  }
  for (const name of NAMES) await queryDns(Number(dns), name)
}

test('an encrypted backup with a peering is served without a connection or a file', { skip }, async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'proconsul-serve-'))
  t.after(() => rm(folder, { recursive: true }))
  const [key, backup, trace] = [join(folder, 'key'), join(folder, 'backup'), join(folder, 'trace')]
  await writeFile(key, randomBytes(32).toString('base64'), { mode: 0o600 })
  const archive = createReadStream(join(ROOT, 'src/wire/archive/testdata/snapshot-peered.tar.gz'))
  await writeFile(backup, encryptBackup((await readKeyFile(key))[0]!, archive))

  // With -D the command itself is the child, and so gets the signal. The empty home invites a compile cache.
  const tracing = ['-D', '-f', '-e', 'trace=%network,%file', '-o', trace]
  const command = [CONSUL, 'snapshot', 'serve', '-dns', `-encryption-key-file=${key}`, backup]
  const serving = new Launched('strace', [...tracing, ...command], { env: { PATH: process.env.PATH, HOME: folder } })
  t.after(() => serving.kill())
  await serving.printed(/Ctrl-C/)
  await askEverything(serving.output())
  assert.equal(await serving.kill('SIGINT'), 0)

  const lines = (await readFile(trace, 'utf8')).split('\n').filter((line) => !NOT_A_FILE.test(line))
  const calls = (pattern: RegExp) => lines.filter((line) => pattern.test(line))
  assert.deepEqual(calls(WRITES), [])
  assert.deepEqual(calls(/ connect\(/), [])
  assert.equal(calls(/ send(to|m?msg)\(/).length, NAMES.length, 'the only packets are the DNS answers')
  assert.deepEqual(calls(/ bind\(/), calls(/ bind\(.*"127\.0\.0\.1"/))
})
