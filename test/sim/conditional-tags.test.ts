/** Conditional tags from a client agent's API and configuration to the catalog, and through its restarts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CheckStatus } from '../../src/model/catalog/health.ts'
import { Datacenter, runIn } from './agents/datacenter.ts'

const PRIMARY = { tag: 'primary', http: 'http://127.0.0.1:8008/primary', interval: '1s' }
const DB = { name: 'db', port: 5432, tags: ['v16'], check: { ttl: '1h', status: 'passing' } }

class Scenario extends Datacenter {
  /** The result of the probes; without one, they hang. */
  status: CheckStatus | undefined = 'critical'
  writes = 0

  constructor() {
    super(1, {})
    this.client.onHost = (host) => {
      host.probe = async () => (this.status ? { status: this.status, output: this.status } : new Promise(() => {}))
    }
    this.onLog = (machine, { message }) => {
      if (machine === this.client && /^(Synced|Deregistered)/.test(message)) this.writes++
    }
  }

  register(body: object): Promise<string> {
    return this.send('PUT /v1/agent/service/register', body)
  }

  /** In the catalog, two seconds after the probes have begun to give this result. */
  async tagsAfter(status: CheckStatus | undefined, service = 'db'): Promise<string[]> {
    this.status = status
    await this.sleep(2000)
    return (await this.json<{ ServiceTags: string[] }[]>(`GET /v1/catalog/service/${service}`))[0]!.ServiceTags
  }
}

test('a tag follows its probe, on the sidecar too, and ends no session', () =>
  runIn(new Scenario(), async (dc) => {
    assert.match(await dc.register({ ...DB, ConditionalTags: [PRIMARY], connect: { sidecar_service: {} } }), /^200/)
    assert.deepEqual(await dc.tagsAfter('critical'), ['v16'])
    assert.match(await dc.send('PUT /v1/session/create', { ServiceChecks: [{ ID: 'service:db' }] }), /^200/)
    const { ContentHash } = await dc.json<{ ContentHash: string }>('GET /v1/agent/service/db')
    const watched = dc.json<{ Tags: string[] }>(`GET /v1/agent/service/db?hash=${ContentHash}`)
    assert.deepEqual(await dc.tagsAfter('passing'), ['v16', 'primary'])
    assert.deepEqual((await watched).Tags, ['v16', 'primary'])
    assert.deepEqual(await dc.tagsAfter('passing', 'db-sidecar-proxy'), ['v16', 'primary'])
    assert.deepEqual(await dc.json('GET /v1/agent/conditional-tags'), [
      { ServiceID: 'db', ServiceName: 'db', Tag: 'primary', Present: true, Type: 'http', Output: 'passing' },
    ])
    assert.deepEqual(await dc.tagsAfter('warning'), ['v16'])
    assert.deepEqual(await dc.tagsAfter('warning', 'db-sidecar-proxy'), ['v16'])
    assert.equal((await dc.json<object[]>('GET /v1/session/list')).length, 1)
    assert.equal((await dc.json<object[]>('GET /v1/health/checks/db')).length, 1)
  }))

test('a tag survives a restart in place, and after a crash it waits for a pass', () =>
  runIn(new Scenario(), async (dc) => {
    await dc.client.handOver({ services: [{ ...DB, name: 'file', conditional_tags: [PRIMARY] }] })
    await dc.writable()
    await dc.register({ ...DB, ConditionalTags: [PRIMARY] })
    const both = async (status?: CheckStatus) =>
      [await dc.tagsAfter(status), await dc.tagsAfter(status, 'file')].join(' ')
    assert.equal(await both('passing'), 'v16,primary v16,primary')
    dc.status = undefined
    dc.writes = 0
    await dc.client.handOver()
    assert.deepEqual([await both(), dc.writes], ['v16,primary v16,primary', 0])
    dc.client.crash()
    dc.status = 'critical'
    await dc.client.start()
    assert.equal(await both('critical'), 'v16 v16')
    assert.equal(await both('passing'), 'v16,primary v16,primary')
  }))

test('an agent without checks keeps its tags in the catalog through a stop and a start', () =>
  runIn(new Scenario(), async (dc) => {
    await dc.register({ name: 'db', ConditionalTags: [PRIMARY] })
    assert.deepEqual(await dc.tagsAfter('passing'), ['primary'])
    await dc.sleep(60_000)
    await dc.client.stop()
    dc.status = undefined
    dc.writes = 0
    await dc.client.start()
    await dc.sleep(900)
    assert.equal(dc.writes, 0)
  }))

test('invalid conditional tags are refused', () =>
  runIn(new Scenario(), async (dc) => {
    const cases: [tags: object[], error: RegExp, more?: object][] = [
      [[PRIMARY], /^400 .*enable_tag_override/, { EnableTagOverride: true }],
      [[{ tag: 'a', Args: ['true'], interval: '1s' }], /^500 Scripts are disabled/],
      [
        [],
        /^500 Scripts/,
        { Connect: { SidecarService: { ConditionalTags: [{ tag: 'a', args: ['x'], interval: '1s' }] } } },
      ],
      [[{ ...PRIMARY, tag: '' }], /^400 .*needs a tag/],
      [[PRIMARY, { ...PRIMARY, tag: 'Primary' }], /^400 .*listed twice/],
      [[{ tag: 'a', interval: '1s' }], /^400 .*needs one of/],
      [[{ tag: 'a', tcp: '127.0.0.1:1' }], /^400 .*Interval must be > 0/],
      [[{ tag: 'a', ttl: '1s' }], /^400 .*unknown field "ttl"/],
      [Array.from({ length: 65 }, (_, i) => ({ ...PRIMARY, tag: `t${i}` })), /^400 .*at most 64/],
    ]
    for (const [ConditionalTags, error, more] of cases)
      assert.match(await dc.register({ ...DB, ConditionalTags, ...more }), error)
    assert.deepEqual(await dc.json('GET /v1/agent/services'), {})
  }))
