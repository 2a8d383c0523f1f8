/** `consul restart` refuses before it stops anything, and yields to a stop. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { requestSnapshot } from '../../../src/agent/network/rpc/snapshot-stream.ts'
import { startAgent } from '../../../src/index.ts'
import { host } from '../../support/joiner.ts'
import { pickPorts } from '../../support/ports.ts'
import { CONSUL, httpRequest, startAgentProcess } from '../../support/process.ts'
import { NO_RESTART, openRaw, startRestartable } from '../../support/restartable.ts'

const OPTIONS = { skip: NO_RESTART, timeout: 600_000 }
const UNFINISHED = 'PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n1'

test('the agent keeps running if the installed version could not start', OPTIONS, async (t) => {
  const { command, configure, send, status, restart } = await startRestartable(t)
  const taken = createServer().listen(0, '127.0.0.1').unref()
  await once(taken, 'listening')
  const refusal = async () => (await send('PUT', '/v1/agent/restart?force')).body
  const cases: [object, RegExp][] = [
    [{ no_such_key: 1 }, /no_such_key/],
    [{ node_name: 'b' }, /node_name would change from a to b/],
    [{ ports: { http: (taken.address() as AddressInfo).port } }, /address already in use/],
    [{ ports: { grpc: (taken.address() as AddressInfo).port } }, /address already in use/],
    [{ addresses: { dns: '192.0.2.1' } }, /cannot assign requested address/],
    [{ tls: { https: { cert_file: '/missing.pem' } } }, /missing\.pem/],
    [{ checks: [{ name: 'a', args: ['true'], interval: '1s' }] }, /Scripts are disabled/],
    [{ checks: [{ name: 'a', ttl: '1s', service_id: 'missing' }] }, /missing/],
    [{ watches: [{ type: 'nodes' }] }, /Must define a watch handler/],
    [{ log_file: '/missing/consul.log' }, /cannot write to \/missing/],
    [{ unix_sockets: { user: 'no-such-user' } }, /failed to look up user/],
    [{ pid_file: '/' }, /is a directory/],
    [{ enable_syslog: true, syslog_facility: 'none' }, /invalid syslog facility/],
  ]
  for (const [config, reason] of cases) {
    configure(config)
    assert.match(await refusal(), reason)
  }
  configure({})
  rmSync(command)
  assert.match(await refusal(), /cannot run .*no such file/)
  writeFileSync(command, '#!/bin/sh\n', { mode: 0o755 })
  assert.match(await refusal(), /is not a version that can take over/)
  assert.equal((await status()).Restarts, 0)
  rmSync(command)
  symlinkSync(CONSUL, command)
  await restart()
})

test('a listener that has moved is closed, and one that has grown keeps its connections', OPTIONS, async (t) => {
  const { ports, configure, restart } = await startRestartable(t)
  const kept = await openRaw(t, { port: ports.http })
  const [https] = await pickPorts(1)
  configure({ ports: { https }, addresses: { http: '127.0.0.2 127.0.0.1' } })
  await restart()
  await kept.send(`${UNFINISHED}2`)
  await kept.receive(/true/)
  await openRaw(t, { port: https! })
  await assert.rejects(httpRequest(ports.https, 'GET', '/'), /ECONNREFUSED/)
})

test('a request that does not finish stops a restart unless it is forced, and SIGTERM wins', OPTIONS, async (t) => {
  const { agent, ports, status, restart, tryRestart } = await startRestartable(t)
  await (await openRaw(t, { port: ports.http })).send(UNFINISHED)
  assert.match((await tryRestart('-timeout=1s')).stderr, /not restarted: an HTTP request .* has not finished/)
  await restart('-force')
  await (await openRaw(t, { port: ports.http })).send(UNFINISHED)
  const waiting = tryRestart()
  await agent.until('the wait', async () => (await status()).WaitingFor !== '')
  assert.equal(await agent.kill('SIGTERM'), 1)
  assert.match((await waiting).stderr, /shutting down/)
})

test('an agent in dev mode, and an embedded one, refuse', OPTIONS, async (t) => {
  const dev = await startAgentProcess(['-dev'])
  t.after(() => dev.child.kill('SIGKILL'))
  assert.match((await dev.http('PUT', '/v1/agent/restart?force')).body, /dev mode/)
  const embedded = await startAgent({ dev: true })
  t.after(() => embedded.stop())
  assert.match(await (await fetch(`${embedded.http}/v1/agent/restart`, { method: 'PUT' })).text(), /embedded/)
})

test('a client that has stopped reading delays the restart, but does not prevent it', OPTIONS, async (t) => {
  const { agent, ports, send, status, restart } = await startRestartable(t)
  await send('PUT', '/v1/kv/large', 'x'.repeat(500_000))
  await (await openRaw(t, { port: ports.http })).send('GET /v1/kv/large HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(100))
  const restarted = restart()
  await agent.until('the wait', async () => (await status()).WaitingFor !== '')
  await restarted
})

test('a server waits for a snapshot that another agent is restoring', OPTIONS, async (t) => {
  const { agent, ports, status, restart } = await startRestartable(t)
  const saved = await (await fetch(`http://127.0.0.1:${ports.http}/v1/snapshot`)).bytes()
  let restarted: Promise<void> | undefined
  async function* archive() {
    yield saved.subarray(0, 100)
    restarted = restart()
    await agent.until('the wait', async () => (await status()).WaitingFor.includes('snapshot'))
    yield saved.subarray(100)
  }
  const request = { Op: 'restore', Datacenter: 'dc1', Token: '', AllowStale: false } as const
  await requestSnapshot(host, `127.0.0.1:${ports.server}`, request, archive())
  await restarted
})

test('a restart waits for a job of consul exec, unless that job has requested it', OPTIONS, async (t) => {
  const { agent, folder, ports, command, send, status } = await startRestartable(t, () => ({
    disable_remote_exec: false,
  }))
  const address = `-http-addr=127.0.0.1:${ports.http}`
  const proceed = `${folder}/proceed`
  const script = `until test -e ${proceed}; do sleep 0.1; done; ${command} restart ${address}`
  const { ID: Session } = JSON.parse((await send('PUT', '/v1/session/create')).body)
  await send('PUT', `/v1/kv/_rexec/${Session}/job`, JSON.stringify({ Command: script, Wait: 60e9 }))
  await send('PUT', '/v1/event/fire/_rexec', JSON.stringify({ Prefix: '_rexec', Session }))
  await agent.until('the job', async () => agent.output().includes('remote exec script'))
  assert.match((await send('PUT', '/v1/agent/restart?timeout=1ms')).body, /a job of consul exec has not finished/)
  writeFileSync(proceed, '')
  await agent.until('the restart', async () => (await status()).Restarts === 1)
})
