/** Watches and `auto_reload_config` on agents whose API is not plain HTTP on a TCP port. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { connect } from '../../../src/client/index.ts'
import { makeTestCa, type Pair, serverNames, writeAll } from '../../support/certificates.ts'
import { freePorts, startAgentProcess } from '../../support/process.ts'
import { MANAGEMENT } from '../../support/secured.ts'
import { makeUntil } from '../../support/until.ts'

/** Starts a server with default deny and a watch of the key `k`, whose token comes from the environment. */
async function startWatching(t: TestContext, settingsIn: (folder: string) => object, http?: number) {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-watch-'))
  const [file, out] = [join(folder, 'agent.json'), join(folder, 'out')]
  const settings = {
    ...settingsIn(folder),
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } },
    watches: [{ type: 'key', key: 'k', args: ['sh', '-c', `cat > ${out}`] }],
  }
  const configure = (changes: object) => writeFileSync(file, JSON.stringify({ ...settings, ...changes }))
  configure({})
  const ports = await freePorts()
  const agent = await startAgentProcess(['-dev', `-config-file=${file}`], {
    ports: { ...ports, http: http ?? ports.http },
    env: { CONSUL_HTTP_TOKEN: MANAGEMENT },
    checked: false,
    wait: false,
  })
  t.after(async () => {
    await agent.kill()
    rmSync(folder, { recursive: true })
  })
  await agent.printed(/Consul agent running!/)
  const until = makeUntil(60_000, agent.output)
  const sees = (value: string) =>
    until(`the watch sees ${value}`, async () => readFileSync(out, 'utf8').includes(`"${btoa(value)}"`))
  return { folder, configure, until, sees }
}

test('a watch runs on an agent that serves HTTP on a Unix socket', async (t) => {
  const address = (folder: string) => `unix://${join(folder, 'http.sock')}`
  const { folder, until, sees } = await startWatching(t, (at) => ({ addresses: { http: address(at) } }))
  const consul = connect({ address: address(folder), token: MANAGEMENT, env: {} })
  await until('the write', () => consul.kv.put('k', 'one'))
  await sees('one')
})

test('on an agent with mutual TLS only, watches and automatic reloads follow the configured certificate', async (t) => {
  const [first, second] = await Promise.all([makeTestCa('First'), makeTestCa('Second')])
  const [old, moved, renewed] = await Promise.all([
    first.issue(serverNames()),
    second.issue(serverNames()),
    second.issue(serverNames()),
  ])
  const https = (await freePorts()).http
  const tlsIn = (folder: string, ca: string, { cert, key }: Pair) => {
    const files = writeAll(folder, { ca_file: ca, cert_file: cert, key_file: key })
    return { https: { ...files, verify_incoming: true } }
  }
  const { folder, configure, until, sees } = await startWatching(
    t,
    (at) => ({ ports: { https }, auto_reload_config: true, tls: tlsIn(at, first.cert, old) }),
    -1,
  )
  const put = ({ https: files }: ReturnType<typeof tlsIn>, value: string) => {
    const credentials = { caFile: files.ca_file, certFile: files.cert_file, keyFile: files.key_file }
    const consul = connect({ address: `https://127.0.0.1:${https}`, token: MANAGEMENT, env: {}, ...credentials })
    return until('the write', () => consul.kv.put('k', value))
  }
  await put(tlsIn(mkdtempSync(join(folder, 'client-')), first.cert, old), 'one')
  await sees('one')

  const elsewhere = mkdtempSync(join(folder, 'moved-'))
  const tls = tlsIn(elsewhere, second.cert, moved)
  configure({ tls })
  // The first write ends the query that was opened with the old certificate.
  for (const value of ['two', 'three']) {
    await put(tls, value)
    await sees(value)
  }

  tlsIn(elsewhere, second.cert, renewed)
  await until('the renewed certificate is served', async () => {
    const socket = connectTls({ host: '127.0.0.1', port: https, ca: second.cert, cert: moved.cert, key: moved.key })
    await once(socket, 'secureConnect')
    const served = socket.getPeerX509Certificate()
    socket.destroy()
    assert.ok(served)
    return served.fingerprint === new X509Certificate(renewed.cert).fingerprint
  })
})
