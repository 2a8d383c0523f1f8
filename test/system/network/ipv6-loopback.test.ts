/**
 * On a machine whose only IPv6 address is ::1, as in many containers, checks and commands must reach a service that
 * listens only there through the name `localhost`. The test builds such a machine with namespaces, which requires root.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { runProbe } from '../../../src/host/probes/probes.ts'
import { namespacesUnavailable } from '../../support/namespaces.ts'

const MACHINE = `set -e
ip link set lo up
ip link add v0 type veth peer name v1
for name in v0 v1; do echo 1 > /proc/sys/net/ipv6/conf/$name/disable_ipv6; ip link set $name up; done
ip addr add 10.9.9.1/24 dev v0
mount --bind "$1" /etc/hosts
shift
exec "$@"`

const source = (path: string) => JSON.stringify(new URL(`../../../src/${path}`, import.meta.url).href)
const PROGRAM = `
  const { createServer } = await import('node:http')
  const { ${runProbe.name}: runProbe } = await import(${source('host/probes/probes.ts')})
  const { nodeTransport } = await import(${source('client/transport.ts')})
  const server = createServer((_, response) => response.end('ok'))
  await new Promise((done) => server.listen(0, '::1', done))
  const at = 'localhost:' + server.address().port
  const never = new AbortController().signal
  const tls = { skipVerify: false, serverName: '' }
  const how = { method: 'GET', headers: {}, body: '', redirects: true, tls, timeout: 60000, outputMax: 100 }
  const { status: http } = await runProbe({ kind: 'http', url: 'http://' + at, ...how }, never)
  const { status: tcp } = await runProbe({ kind: 'tcp', address: at, tls: null, timeout: 60000 }, never)
  const { status: command } = await nodeTransport({})({ method: 'GET', url: 'http://' + at + '/', headers: {} })
  console.log(JSON.stringify({ http, tcp, command }))
  process.exit()`

const skip = process.platform === 'linux' ? (namespacesUnavailable() ?? false) : 'namespaces require Linux'

test('a service that listens only on ::1 is reached through localhost', { skip }, (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-hosts-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const hosts = join(folder, 'hosts')
  writeFileSync(hosts, '127.0.0.1 localhost\n::1 localhost\n')
  const node = [process.execPath, '--conditions=proconsul-source', '--input-type=module', '--eval', PROGRAM]
  const output = execFileSync('unshare', ['--mount', '--net', 'sh', '-c', MACHINE, 'sh', hosts, ...node])
  assert.deepEqual(JSON.parse(output.toString()), { http: 'passing', tcp: 'passing', command: 200 })
})
