/** `consul doctor NAME` against Consul 1.16.4, which cannot explain its answers itself. */
import assert from 'node:assert/strict'
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { explainAt, reasonsOf, register, runRemedy, startPlainResolver } from '../../e2e/cli/doctor-name.suite.ts'
import { queryDns } from '../../support/dns-client.ts'
import { missing, secured } from '../../support/secured.ts'

test("Consul's answer is explained, and the remedy runs with its own command", {
  skip: missing('1.16.4'),
  timeout: 240_000,
}, async (t) => {
  const world = secured()
  const resolver = await startPlainResolver()
  t.after(() => world.stop().finally(resolver.close))
  const consul = await world.start({ kind: '1.16.4', name: 'consul', server: true })
  const explain = (name: string) => explainAt(consul, name, { resolvers: [resolver.address] })
  const web = (n: number) => ({ ID: `web-${n}`, Service: 'web', Address: `10.0.0.${n}`, Tags: [`tag${n}`] })
  await world.until('it serves writes', async () => (await register(consul, 'n1', web(1))) === true)
  await register(consul, 'n2', web(2), { Name: 'alive', Status: 'critical', ServiceID: 'web-2' })
  await consul.must('POST', '/v1/query', { Name: 'main', Service: { Service: 'web' } })

  const denied = await explain('web.service.consul')
  assert.deepEqual(reasonsOf(denied), { 'service-denied': ['web-1', 'web-2'] })
  assert.deepEqual([denied.Findings[0]!.Check, denied.Explanation.Answer?.Code], ['dns-token', 'NXDOMAIN'])
  const bin = join(world.folder, 'bin')
  mkdirSync(bin)
  symlinkSync(process.env.REAL_CONSUL_1_16!, join(bin, 'consul'))
  await runRemedy(consul, denied.Findings[0]!.Commands, bin)

  assert.equal((await queryDns(consul.ports.dns, 'web.service.consul')).answers?.length, 1)
  for (const [name, reasons, check] of [
    ['web.service.consul', { included: ['web-1'], 'service-check': ['web-2'] }, 'service-check'],
    ['main.query.consul', { included: ['web-1'], 'service-check': ['web-2'] }, 'service-check'],
    ['tag1.web.service.consul', { included: ['web-1'], tag: ['web-2'] }, 'not-forwarded'],
    ['n1.node.consul', { included: ['n1'] }, 'not-forwarded'],
    ['wbe.service.consul', {}, 'not-found'],
    ['web.connect.consul', {}, 'not-found'],
    ['web.service.dc2.consul', {}, 'unknown-datacenter'],
  ] as const) {
    const report = await explain(name)
    assert.deepEqual(
      [reasonsOf(report), report.Findings[0]!.Check, report.Unchecked],
      [reasons, `dns-${check}`, []],
      name,
    )
  }
})
