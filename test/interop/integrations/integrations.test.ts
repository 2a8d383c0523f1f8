/**
 * Spring Cloud Consul, consul-template, Prometheus and Traefik follow one secured datacenter through a series of
 * changes. They run side by side, since each spends most of the time in its own polling intervals.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type App, freePort, type Mesh, startApp } from '../../support/envoy.ts'
import { type HttpsDatacenter, startHttpsDatacenter } from '../../support/https-datacenter.ts'
import { SPRING_RELEASES } from '../../support/programs.ts'
import { consulTemplate } from './consul-template.ts'
import { type Consumer, eventually, type Integration } from './program.ts'
import { prometheus } from './prometheus.ts'
import { type Shop, spring } from './spring.ts'
import { TRAEFIK_TAGS, traefik } from './traefik.ts'

const SPRINGS = SPRING_RELEASES.map(({ consul }) => spring(consul))
/** Version 5 discards error responses, so it never learns that its check is gone. That is so with Consul too. */
const REREGISTERING = SPRINGS.filter((_, index) => SPRING_RELEASES[index]!.consul.startsWith('4.'))
const WITHOUT_HEARTBEATS = SPRING_RELEASES.map(({ consul }) => spring(consul, ['discovery.heartbeat.enabled=false']))
const INTEGRATIONS: Integration[] = [...SPRINGS, consulTemplate, prometheus, traefik]

interface Instance {
  Service: { ID: string; Port: number }
  Checks: { ServiceID: string; Status: string; Type: string }[]
}

let datacenter: HttpsDatacenter
let mesh: Mesh
const apps = new Map<string, App>()
const running = new Map<Integration, Consumer>()
const runningOf = <Running extends Consumer>(integration: Integration<Running>) => running.get(integration) as Running

async function start(integrations: Integration[]): Promise<void> {
  for (const each of integrations) if (!each.skip) running.set(each, await each.start(datacenter))
}

/** Registers an instance of `web` with a passing check. Its application responds with its port as its name. */
async function register(ID: string): Promise<void> {
  const Port = await freePort()
  apps.set(ID, await startApp(String(Port), 'http', Port))
  const Check = { TTL: '1h', Status: 'passing' }
  await mesh.client.must('PUT', '/v1/agent/service/register', { ID, Name: 'web', Port, Tags: TRAEFIK_TAGS, Check })
}

async function setGreeting(greeting: string): Promise<void> {
  for (const key of new Set(INTEGRATIONS.flatMap(({ greetingKey }) => greetingKey ?? [])))
    await mesh.client.must('PUT', `/v1/kv/${key}`, greeting)
}

/** Makes a change, and checks that every program comes to use exactly these instances of `web` and this greeting. */
function step(title: string, change: () => Promise<unknown>, ids: string[], greeting: string): void {
  suite(title, { concurrency: true }, () => {
    before(change)
    for (const integration of INTEGRATIONS) {
      test(integration.name, { skip: integration.skip }, async () => {
        const consumer = runningOf(integration)
        assert.ok(!consumer.exited(), consumer.output())
        const ports = ids.map((id) => apps.get(id)!.port)
        await eventually(consumer, async () => (await consumer.instances()).sort(), ports.sort())
        if (consumer.greeting) await eventually(consumer, consumer.greeting, greeting)
      })
    }
  })
}

function testEach(springs: Integration<Shop>[], check: (shop: Shop) => Promise<void>): void {
  for (const each of springs) test(each.name, { skip: each.skip }, () => check(runningOf(each)))
}

/** @returns the application's instance in the catalog */
async function instanceOf({ port }: Shop): Promise<Instance | undefined> {
  const instances = await mesh.servers[0]!.must<Instance[]>('GET', '/v1/health/service/shop')
  return instances.find(({ Service }) => Service.Port === port)
}

/** @param state the type and status of the instance's check, or `absent` */
function reaches(shop: Shop, state: string): Promise<void> {
  const read = async () => {
    const checks = (await instanceOf(shop))?.Checks.filter(({ ServiceID }) => ServiceID !== '')
    return checks?.map(({ Type, Status }) => `${Type} ${Status}`).join() ?? 'absent'
  }
  return eventually(shop, read, state)
}

async function reportsHealth(shop: Shop, checkType: 'ttl' | 'http'): Promise<void> {
  await reaches(shop, `${checkType} passing`)
  await shop.setReady(false)
  await reaches(shop, `${checkType} critical`)
  await shop.setReady(true)
  await reaches(shop, `${checkType} passing`)
}

suite('programs that use the catalog and KV', () => {
  before(async () => {
    datacenter = await startHttpsDatacenter()
    mesh = datacenter.mesh
    await register('a')
    await setGreeting('hello')
    await start(INTEGRATIONS)
  })
  after(async () => {
    await Promise.all([...running.values(), ...apps.values()].map((each) => each.stop()))
    await mesh?.stop()
  })

  step('read the state at their start', async () => {}, ['a'], 'hello')
  step('follow registrations', () => Promise.all([register('b'), register('c')]), ['a', 'b', 'c'], 'hello')
  step('follow a KV change', () => setGreeting('welcome'), ['a', 'b', 'c'], 'welcome')
  step('follow a failing check', () => mesh.client.must('PUT', '/v1/agent/check/fail/service:a'), ['b', 'c'], 'welcome')
  step('follow a deregistration', () => mesh.client.must('PUT', '/v1/agent/service/deregister/b'), ['c'], 'welcome')
  step(
    'follow changes after a restart of the client agent',
    async () => {
      await mesh.client.restart('SIGTERM')
      await mesh.client.must('PUT', '/v1/agent/check/pass/service:a')
      await setGreeting('goodbye')
    },
    ['a', 'c'],
    'goodbye',
  )

  suite('Spring registers, and reports its health in heartbeats', { concurrency: true }, () => {
    testEach(SPRINGS, (shop) => reportsHealth(shop, 'ttl'))
  })

  suite('Spring registers again when the agent has lost its service', () => {
    testEach(REREGISTERING, async (shop) => {
      const { ID } = (await instanceOf(shop))!.Service
      await mesh.client.must('PUT', `/v1/agent/service/deregister/${ID}`)
      await eventually(shop, async () => (await mesh.client.request('GET', `/v1/agent/service/${ID}`)).status, 200)
    })
  })

  suite('Spring deregisters at shutdown', { concurrency: true }, () => {
    testEach(SPRINGS, async (shop) => {
      await reaches(shop, 'ttl passing')
      await shop.stop('SIGTERM')
      await reaches(shop, 'absent')
    })
  })

  suite('Spring without heartbeats registers an HTTP check', { concurrency: true }, () => {
    before(() => start(WITHOUT_HEARTBEATS))
    testEach(WITHOUT_HEARTBEATS, (shop) => reportsHealth(shop, 'http'))
  })
})
