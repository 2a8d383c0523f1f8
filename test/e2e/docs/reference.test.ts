/** Compares what the reference says of filters and metrics with a running agent. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { FILTERED, selectorsOf } from '../../../scripts/reference/filter-selectors.ts'
import { documentedMetrics } from '../../../scripts/reference/metrics.ts'
import { type Consul, connect } from '../../../src/api/index.ts'
import type { Agent } from '../../../src/index.ts'
import { operationsOf } from '../../../src/serve/http/framework/endpoint.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { startTestAgent } from '../../support/checked-agent.ts'
import { queryDns } from '../../support/dns-client.ts'
import { ROOT } from '../../support/process.ts'

suite('the reference and a running agent', () => {
  let agent: Agent
  let consul: Consul
  after(() => agent?.stop())
  before(async () => {
    const telemetry = {
      prometheus_retention_time: '1h',
      disable_hostname: true,
      enable_host_metrics: true,
      prefix_filter: ['+consul.rpc.server.call'],
    }
    const proconsul = { health_metrics: { enabled: true, per_instance: true } }
    agent = await startTestAgent({
      config: { node_name: 'a', telemetry, proconsul, check: { name: 'alive', ttl: '1h' } },
    })
    consul = connect({ address: agent.http })
    await consul.catalog.register({
      Node: 'n',
      Address: '10.0.0.1',
      Service: { ID: 'web-1', Service: 'web', Port: 80, Tags: ['v2'] },
      Check: { Name: 'web', ServiceID: 'web-1', Status: 'passing' },
    })
  })

  test('the filter expressions of http-api.md have the stated results', async () => {
    const page = readFileSync(join(ROOT, 'docs/reference/http-api.md'), 'utf8')
    const text = page.slice(page.indexOf('## Filters'), page.indexOf('## Event streams'))
    const shown = [
      ...text.matchAll(/`([^`\n]*(?:Service|Checks)\.\w+ [^`\n]+|[^`\n]+ in Service\.\w+)`|'filter=(.+)'/g),
    ]
    const rejected: string[] = []
    for (const [, inline, inCommand] of shown) {
      const filter = (inline ?? inCommand)!
      if ((await consul.health.service('web', { filter })).value.length === 0) rejected.push(filter)
    }
    assert.equal(shown.length, 13)
    assert.deepEqual(rejected, ['Service.Port != 80', 'Checks.Status == critical'])
  })

  test('each endpoint accepts the selectors that are listed for it, and no unknown one', async () => {
    const tests: Record<string, string> = { string: '== a', integer: '== 1', boolean: '== true' }
    const names: Record<string, string> = { node: 'n', state: 'any', kind: 'service-defaults', service: 'web' }
    for (const { method, path, operation } of ROUTES.flatMap(operationsOf)) {
      if (!operation.parameters?.includes('filter')) continue
      const { fields } = FILTERED.find(({ pattern }) => pattern.test(`${method} ${path}`))!
      const all = selectorsOf(fields).map(([selector, type]) => `${selector} ${tests[type] ?? 'is empty'}`)
      const url = `${agent.http}${path.replace(/\{(\w+)\}/, (_, name: string) => names[name]!)}`
      const get = async (filter: string) => {
        const response = await fetch(`${url}?${new URLSearchParams({ filter })}`)
        return { ok: response.ok, text: await response.text() }
      }
      const { ok, text } = await get(all.join(' or '))
      assert.ok(ok, `${path}: ${text}`)
      assert.match((await get('Unknown == 1')).text, /Selector "Unknown" is not valid/, path)
    }
  })

  test('every reported series is documented, with its type and labels', async () => {
    await consul.kv.put('a', '1')
    await consul.session.create()
    await consul.event.fire({ name: 'deploy' })
    await consul.config.set({ Kind: 'service-defaults', Name: 'web' })
    await consul.health.service('web', { tags: ['v2'], cached: true })
    await consul.catalog.service('web')
    await consul.connect.leaf('web')
    await queryDns(agent.dns!.port, 'web.service.consul')
    const text = await (await fetch(`${agent.http}/v1/agent/metrics?format=prometheus`)).text()

    const documented = documentedMetrics()
      .map((metric) => {
        const name = metric.name.replace(/[.-]/g, '_').replace(/(?<=_)[A-Z]{4,}/g, '.+')
        return { ...metric, pattern: new RegExp(`^(consul_){0,2}${name}$`), variable: name.split('.+').length }
      })
      .sort((a, b) => a.variable - b.variable || b.name.length - a.name.length)
    const families = text.split(/^# TYPE /m).slice(1)
    assert.ok(families.length > 200)
    const differences = families.flatMap((family) => {
      const [, name, type] = /^(\S+) (\w+)/.exec(family)!
      const metric = documented.find(({ pattern }) => pattern.test(name!))
      if (metric === undefined) return [`${name} is not documented`]
      if (metric.kind !== type!.replace('summary', 'sample')) return [`${name} is a ${type}`]
      const series = family.replace(/^#.*/gm, '')
      const labels = new Set(Array.from(series.matchAll(/[{,](?!quantile)(\w+)="/g), ([, label]) => label!))
      // A metric without a value yet is reported without labels.
      const agrees = labels.size === 0 || String([...labels].sort()) === String(metric.labels.toSorted())
      return agrees ? [] : [`${name} has the labels ${[...labels]}`]
    })
    assert.deepEqual(differences, [])
  })
})
