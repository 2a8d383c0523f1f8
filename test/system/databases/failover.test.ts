/**
 * Patroni, Redis and Vault on the secured cluster (site.ts), through maintenance and faults. The applications judge: none
 * demotes its primary without a cause, and a connected agent's DNS never names two primaries for longer than the bound.
 * The tests run in order, on one site.
 *
 * Only a cut may demote a primary, and the bound is 10 s. In the partial cut, that time begins when the old primary has
 * told its agent, which Vault may do after its successor has taken over.
 */
import assert from 'node:assert/strict'
import { after, before, suite, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { readPage, sectionOf } from '../../support/pages.ts'
import { Answers, describe } from './answers.ts'
import { Judge } from './judge.ts'
import { ALL, CLIENTS, HOSTS, type Host, SERVERS, Site, siteUnavailable } from './site.ts'

const TWO_PRIMARIES_MS_MAX = 10_000
const PRIMARIES = ['primary.postgres', 'primary.redis', 'active.vault']
const REPLICAS = ['replica.postgres', 'replica.redis', 'standby.vault']
/** A service on db-1 that stays healthy. */
const NEIGHBOR = 'neighbor'

let site: Site
let answers: Answers
let judge: Judge

const without = (hosts: Host[], host: Host) => hosts.filter((each) => each !== host)

/** The names of primaries that the host's agent would offer its own instances for. It needs no server. */
async function localRoles(host: Host): Promise<string[]> {
  type Service = { ID: string; Service: string; Tags: string[] }
  type Check = { ServiceID: string; Status: string }
  const list = async <T>(path: string) => Object.values(await site.api<Record<string, T>>('GET', path, '', host))
  const [services, checks] = await Promise.all([list<Service>('agent/services'), list<Check>('agent/checks')])
  assert.notEqual(checks.length, 0, 'the agent has not cached the token')
  const isCritical = (id: string) => checks.some(({ ServiceID, Status }) => ServiceID === id && Status === 'critical')
  // Only its tag shows Vault's role. Its TTL check expires if a renewal waits for a token lookup for over 3 s.
  return services
    .filter(({ ID, Service }) => Service === 'vault' || !isCritical(ID))
    .flatMap(({ Service, Tags }) => Tags.map((tag) => `${tag}.${Service}`))
    .filter((name) => PRIMARIES.includes(name))
    .sort()
}

/** Waits until the host's agent has learned of all demotions. @returns by name, the last time that it had not */
async function demotions(host: Host): Promise<Map<string, number>> {
  const times = new Map<string, number>()
  await site.until(`the agent of ${host} to learn of the demotions`, async () => {
    const at = Date.now()
    const roles = await localRoles(host)
    for (const name of roles) times.set(name, at)
    return roles.length === 0
  })
  return times
}

/** Cuts off the primary of all three. @returns when */
async function cutPrimary(host: Host, others: Host[]): Promise<number> {
  assert.deepEqual(await localRoles(host), PRIMARIES.toSorted())
  const since = Date.now()
  await site.cut(host, others)
  return since
}

/**
 * Waits until the connected agents name only `to`, and checks for how long they have named both machines.
 * @param startOf from when the bound applies to a name
 */
async function failsOver(t: TestContext, from: Host, to: Host, startOf: (name: string) => number): Promise<void> {
  const connected = without(CLIENTS, from)
  const overlaps = (name: string, since: number) =>
    answers.spans(connected, [name], since).filter(({ addresses }) => addresses.length > 1)
  const counted = () => PRIMARIES.flatMap((name) => overlaps(name, startOf(name)))
  const excessive = () => counted().filter(({ ms }) => ms > TWO_PRIMARIES_MS_MAX)
  const isAlone = (node: Host) => PRIMARIES.every((name) => answers.current(node, name) === HOSTS[to])
  await site.until(`${to} to be the only primary`, async () => connected.every(isAlone) || excessive().length > 0)
  for (const span of counted()) t.diagnostic(describe(span))
  assert.deepEqual(excessive().map(describe), [])
  await site.sql(HOSTS[to], 'INSERT INTO writes DEFAULT VALUES')
}

/** Ends the cut, and checks that the old primary returns as a replica, without being named as the primary again. */
async function returnsAsReplica(old: Host, primary: Host): Promise<void> {
  const since = Date.now()
  await site.heal()
  await judge.resolves(REPLICAS, old)
  await judge.resolves(PRIMARIES, primary)
  const spans = answers.spans(without(CLIENTS, old), PRIMARIES, since)
  assert.deepEqual(spans.filter(({ addresses }) => `${addresses}` !== HOSTS[primary]).map(describe), [])
  const rows = (host: Host) => site.sql(HOSTS[host], 'SELECT count(*) FROM writes')
  await site.until(`${old} to have all rows`, async () => (await rows(old)) === (await rows(primary)))
}

suite('PostgreSQL, Redis and Vault on the secured cluster', { skip: siteUnavailable(), timeout: 1_200_000 }, () => {
  before(async () => {
    site = await Site.boot()
    await site.startCluster()
  })
  after(async () => {
    await site?.stop()
    await answers?.stop()
  })

  test('the guide gives each primary its name', async () => {
    answers = new Answers(site.machines, CLIENTS, [...PRIMARIES, ...REPLICAS, NEIGHBOR])
    judge = new Judge(site, answers, PRIMARIES)
    await site.followGuide()
    await site.startVault()
    await site.api('PUT', 'agent/service/register', JSON.stringify({ Name: NEIGHBOR }), 'db-1')
    await judge.resolves([...PRIMARIES, NEIGHBOR], 'db-1')
    await judge.resolves(REPLICAS, 'db-2')
    await site.sql(HOSTS['db-1'], 'CREATE TABLE writes (id serial)')
    await site.serversAreHealthy()
  })

  test('consul restart of every agent demotes nothing, and no name disappears', () =>
    judge.staysPrimary(async () => {
      for (const host of ALL) await site.run(host, `CONSUL_HTTP_TOKEN=${await site.token()} consul restart`)
    }))

  test('the restart signal demotes nothing, and no name disappears', () =>
    judge.staysPrimary(async () => {
      for (const host of ALL) {
        await site.run(host, 'systemctl restart consul')
        if (SERVERS.includes(host)) await site.serversAreHealthy()
      }
    }))

  test('rotations of the gossip key and the CA demote nothing', () =>
    judge.staysPrimary(async () => {
      await site.reader.follow(
        sectionOf(readPage('docs/guides/secured-cluster.md'), 'Rotate the gossip key and the CA'),
      )
    }))

  test('a killed leader demotes nothing', async () => {
    const address = await site.api<string>('GET', 'status/leader')
    const leader = SERVERS.find((server) => address.startsWith(`${HOSTS[server]}:`))!
    await judge.staysPrimary(async () => void (await site.run(leader, 'kill -KILL $(cat /run/consul.pid)')))
    await site.run(leader, 'systemctl start consul')
    await site.serversAreHealthy()
  })

  test('a primary that loses only the servers is withdrawn, and its neighbor stays', async (t) => {
    t.after(() => site.heal())
    const session = await site.api<{ ID: string }>('PUT', 'session/create', '{}', 'db-1')
    const since = await cutPrimary('db-1', SERVERS)
    // Redis does not use Consul, so an operator swaps its roles.
    await site.run('db-1', 'redis-cli -e failover')
    // Vault can tell its agent some time after its successor has taken over. No agent can act before that.
    const learned = await demotions('db-1')
    await failsOver(t, 'db-1', 'db-2', (name) => learned.get(name) ?? since)
    for (const span of answers.spans(['web-1'], PRIMARIES, since))
      if (span.addresses.length > 1) t.diagnostic(`in all, ${describe(span)}`)
    await site.until('the agent that is cut off to omit its own demoted instances', async () =>
      PRIMARIES.every((name) => !answers.current('db-1', name)?.includes(HOSTS['db-1'])),
    )
    await returnsAsReplica('db-1', 'db-2')
    const gaps = answers.spans(['web-1'], [NEIGHBOR], since).filter(({ addresses }) => addresses.length === 0)
    assert.deepEqual(gaps.map(describe), [])
    assert.equal((await site.api<unknown[]>('GET', `session/info/${session.ID}`)).length, 1)
  })

  test('a primary that loses all machines is withdrawn, and is not named again when it returns', async (t) => {
    t.after(() => site.heal())
    await judge.resolves(PRIMARIES, 'db-2')
    await judge.resolves(REPLICAS, 'db-1')
    const since = await cutPrimary('db-2', without(ALL, 'db-2'))
    // Like Sentinel, the operator waits for some time before promoting the replica.
    await judge.resolves(['primary.postgres'], 'db-1', ['web-1'])
    await site.run('db-2', `redis-cli -e replicaof ${HOSTS['db-1']} 6379`)
    await site.run('db-1', 'redis-cli -e replicaof no one')
    await failsOver(t, 'db-2', 'db-1', () => since)
    await demotions('db-2')
    // The cut must outlast the time that the agent has for its report.
    await sleep(TWO_PRIMARIES_MS_MAX)
    await returnsAsReplica('db-2', 'db-1')
  })
})
