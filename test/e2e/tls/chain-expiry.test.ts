/** The endpoint and the metric report the end of each listener's whole chain, and follow a reload. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { CertificateReport } from '../../../src/api/index.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { freePorts, startAgentProcess } from '../../support/process.ts'

test('a CA that expires first limits the certificate, unless the chain does not need it', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-chain-'))
  const [root, unused, publicRoot] = await Promise.all([
    makeTestCa('Root', { untilDays: 20.5 }),
    makeTestCa('Root', { fromDays: -9, untilDays: -1 }),
    makeTestCa('Public'),
  ])
  const issuing = await publicRoot.intermediate('Issuing', { untilDays: 40.5 })
  const [rpc, https] = [await root.issue(serverNames()), await issuing.issue(serverNames())]
  const cas = writeAll(join(folder, 'cas'), { a: unused.cert, b: root.cert })
  const files = writeAll(folder, { cert: rpc.cert, key: rpc.key, web: https.cert + issuing.cert, webKey: https.key })
  const settings = {
    ports: { https: (await freePorts()).http, grpc_tls: -1 },
    telemetry: { prometheus_retention_time: '1m', disable_hostname: true },
    tls: {
      defaults: { ca_path: join(folder, 'cas'), cert_file: files.cert, key_file: files.key },
      https: { cert_file: files.web, key_file: files.webKey },
    },
  }
  writeFileSync(join(folder, 'agent.json'), JSON.stringify(settings))
  const agent = await startAgentProcess(['-dev', `-config-file=${join(folder, 'agent.json')}`])
  t.after(() => agent.kill().finally(() => rmSync(folder, { recursive: true })))
  async function reported() {
    const report: CertificateReport = JSON.parse((await agent.http('GET', '/v1/agent/metrics/certificates')).body)
    const { body } = await agent.http('GET', '/v1/agent/metrics?format=prometheus')
    const own = report.certificates.filter(({ type }) => type === 'agent')
    return [
      Math.floor(Number(/^consul_agent_tls_cert_expiry (\S+)/m.exec(body)?.[1]) / 86_400),
      ...own.map(({ id, path, days_remaining, limited_by }) => [id, path, days_remaining, limited_by]),
    ]
  }
  const web = ['agent-tls-https', files.web, 40, { subject: 'CN=Issuing', file: files.web }]
  assert.deepEqual(await reported(), [20, ['agent-tls', files.cert, 20, { subject: 'CN=Root', file: cas.b }], web])
  assert.doesNotMatch(agent.output(), /expired on/)

  writeAll(join(folder, 'cas'), { c: await root.renewed(3650) })
  assert.equal((await agent.http('PUT', '/v1/agent/reload')).status, 200)
  assert.deepEqual(await reported(), [40, ['agent-tls', files.cert, 364, undefined], web])

  // It ended before the certificate began, so the chain never verifies.
  writeAll(join(folder, 'cas'), { b: await root.renewed(-0.9), c: unused.cert })
  writeAll(folder, await root.issue({ ...serverNames(), fromDays: -0.5 }).then(({ cert, key }) => ({ cert, key })))
  assert.equal((await agent.http('PUT', '/v1/agent/reload')).status, 200)
  assert.deepEqual(await reported(), [-1, ['agent-tls', files.cert, -1, { subject: 'CN=Root', file: cas.b }], web])
  await agent.printed(/a CA of the agent TLS certificate, in \S+b.pem, has expired/)
})
