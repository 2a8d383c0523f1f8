/**
 * Kills the servers of a cluster with TLS and default deny, then a node, and restarts the client agent, while `dig`
 * keeps getting the live instances. test/sim/last-known.test.ts has the details.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { FILE } from '../../../src/agent/reads/last-known/file.ts'
import { isSealed } from '../../../src/host/encryption/sealed-files.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { previousReleaseMissing, unpackPreviousRelease } from '../../support/previous-release.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT, type SecuredAgent, type SecuredAgentOptions, secured } from '../../support/secured.ts'

const DNS_TOKEN = '22222222-2222-4222-8222-222222222222'
const diskKey = (fill: number) => Buffer.alloc(32, fill).toString('base64')
const options = { skip: spawnSync('dig', ['-v']).status !== 0 && 'needs dig', timeout: 240_000 }

/** @returns the sorted addresses or the response code, then "stale" if `dig` reports that extended error */
async function dig({ ports }: SecuredAgent, name = 'web'): Promise<string> {
  const args = ['@127.0.0.1', '-p', String(ports.dns), '+tries=1', '+time=60', `${name}.service.consul`]
  const { stdout } = await runCommand(args, { command: 'dig' })
  const addresses = Array.from(stdout.matchAll(/^[^;]\S*\s+\d+\s+IN\s+A\s+(\S+)$/gm), ([, address]) => address)
  const found = addresses.sort().join(' ') || /status: (\w+)/.exec(stdout)?.[1]
  return stdout.includes('EDE: 3 (Stale Answer)') ? `${found} stale` : `${found}`
}

test('dig gets the live instances without servers, also after a restart', options, async (t) => {
  const cluster = secured()
  t.after(cluster.stop)
  const authority = await makeTestCa()
  const { cert, key } = await authority.issue(serverNames())
  const files = writeAll(join(cluster.folder, 'tls'), { ca: authority.cert, cert, key })
  const shared = {
    ca_file: files.ca,
    cert_file: files.cert,
    key_file: files.key,
    verify_incoming_rpc: true,
    verify_outgoing: true,
    verify_server_hostname: true,
    encrypt: diskKey(7),
    telemetry: { prometheus_retention_time: '1h' },
  }
  const servers: SecuredAgent[] = []
  const start = (name: string, more: Partial<SecuredAgentOptions> = {}) =>
    cluster.start({ kind: 'ours', name, lan: servers.slice(0, 1), settings: shared, ...more })
  for (const name of ['s0', 's1', 's2']) servers.push(await start(name, { server: true, expect: 3 }))

  const keyFile = join(cluster.folder, 'disk.keys')
  writeFileSync(keyFile, diskKey(1), { mode: 0o600 })
  const encryption = { key_file: keyFile }
  const ofClient = {
    acl: { tokens: { agent: MANAGEMENT, dns: DNS_TOKEN, agent_recovery: 'recovery' } },
    settings: { ...shared, proconsul: { encryption, last_known_answers: { persist: true } } },
  }
  let [client, a, b] = await Promise.all([start('client', ofClient), start('a'), start('b')])
  const token = { SecretID: DNS_TOKEN, TemplatedPolicies: [{ TemplateName: 'builtin/dns' }] }
  await cluster.until('a token', () => servers[0]!.must('PUT', '/v1/acl/token', token).then(Boolean))
  for (const [n, node] of [a, b].entries()) {
    const service = { Name: 'web', Address: `10.0.0.${n + 1}` }
    await cluster.until('a service', () => node.must('PUT', '/v1/agent/service/register', service).then(() => true))
  }
  const gets = (text: string) => cluster.until(text, async () => (await dig(client)) === text)
  await gets('10.0.0.1 10.0.0.2')
  const path = join(cluster.folder, 'client-ours', FILE)
  await cluster.until('the file', async () => isSealed(readFileSync(path)))

  await Promise.all(servers.map(({ agent }) => agent.kill('SIGKILL')))
  assert.equal(await dig(client), '10.0.0.1 10.0.0.2 stale')
  await a.agent.kill('SIGKILL')
  await cluster.until('gossip', async () => {
    const text = await dig(client)
    assert.match(text, /^(10.0.0.1 )?10.0.0.2 stale$/)
    return text === '10.0.0.2 stale'
  })
  const metrics = await client.request('GET', '/v1/agent/metrics?format=prometheus', undefined, 'recovery')
  assert.match(metrics.body, /^consul_client_last_known_served [1-9]/m)
  assert.equal(client.agent.output().match(/no server answers/g)?.length, 1)

  writeFileSync(keyFile, `${diskKey(2)}\n${diskKey(1)}`)
  await client.must('PUT', '/v1/agent/reload', undefined, 'recovery')
  writeFileSync(keyFile, diskKey(2))
  const restart = async (signal: NodeJS.Signals, more = {}) => {
    await client.agent.kill(signal)
    client = await start('client', { ...ofClient, after: client, ...more })
    await cluster.until('the start', async () => client.agent.output().includes('Started DNS server'))
  }
  for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
    await restart(signal)
    await cluster.until('gossip', async () => signal === 'SIGTERM' || client.agent.output().includes('Re-joined'))
    assert.equal(await dig(client), '10.0.0.2 stale', `after ${signal}`)
  }
  if (!previousReleaseMissing()) {
    const command = unpackPreviousRelease(join(cluster.folder, 'previous'))
    await restart('SIGTERM', { command })
    await restart('SIGKILL')
  }
  assert.deepEqual([await dig(client), await dig(client, 'unknown')], ['10.0.0.2 stale', 'SERVFAIL'])

  for (const [n, server] of servers.entries())
    servers[n] = await start(server.name, { server: true, expect: 3, after: server })
  await gets('10.0.0.2')
})
