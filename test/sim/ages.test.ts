/** No response reports less than its age, in whichever queue its changes wait while the servers answer probes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Lane } from '../../src/host/scheduler.ts'
import { Datacenter, inDatacenter, runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

const CONGESTION_MS = 9000
/** The time that a response takes to the observer. */
const TOLERANCE_MS = 20

class Federation extends Datacenter {
  readonly server = this.servers[0]!
  readonly remote: Machine

  constructor() {
    const dns_config = { max_stale: '2s' }
    super(1, {
      shared: { primary_datacenter: 'dc1', acl: { enabled: false }, connect: { enabled: false }, dns_config },
    })
    const wan = { datacenter: 'dc2', retry_join: [], retry_join_wan: [this.server.ip], retry_interval_wan: '1s' }
    this.remote = this.add('dc2', { server: true, bootstrap_expect: 1, ...wan })
  }
}

interface Observation {
  what: string
  at: number
  version: number
  reportedMs: number
}

/** Reads all the time, in each way that a watch can serve. */
function observe(dc: Federation): Observation[] {
  const seen: Observation[] = []
  const versionIn = (text: string) => Number(/10\.1\.0\.(\d+)/.exec(text)?.[1])
  const poll = async (everyMs: number, read: () => Promise<void>) => {
    for (; ; await dc.sleep(everyMs)) read().catch(dc.world.onError)
  }
  const http = (machine: Machine, url: string, everyMs = 500, waitMs = 0) =>
    poll(everyMs, async () => {
      const at = dc.world.now + waitMs
      const response = await machine.request(url, { timeoutMs: 1000 })
      const version = versionIn(String(await bodyOf(response)))
      const reportedMs = Number(response.header('x-consul-lastcontact'))
      if (response.status === 200) seen.push({ what: `${machine.name} ${url}`, at, version, reportedMs })
    })
  for (const path of ['/v1/catalog/service/web', '/v1/health/service/web']) {
    void http(dc.client, `${path}?max_stale=2s`, 200)
    for (const machine of [dc.client, dc.server])
      for (const where of ['', '&dc=dc2']) void http(machine, `${path}?cached${where}`)
  }
  for (const where of ['', '&dc=dc2'])
    void http(dc.client, `/v1/health/service/web?stale&index=999999&wait=500ms${where}`, 500, 500)
  void poll(200, async () => {
    const at = dc.world.now
    const version = versionIn(String(await dc.resolve('web.service.consul', dc.client, 400)))
    if (version > 0) seen.push({ what: 'DNS', at, version, reportedMs: 2000 })
  })
  return seen
}

test('a result admits its age while its query or its events wait in a queue', () =>
  runIn(new Federation(), async (dc) => {
    const servers = [dc.server, dc.remote]
    /** By datacenter and version. */
    const acknowledgedAt = servers.map((): number[] => [])
    let version = 0
    function change(): Promise<unknown> {
      const next = ++version
      const registration = { Node: 'n', Address: `10.1.0.${next}`, Service: { Service: 'web' } }
      const register = async (at: Machine, i: number) => {
        assert.equal(await dc.send('PUT /v1/catalog/register', registration, { at }), '200 true')
        acknowledgedAt[i]![next] = dc.world.now
      }
      return Promise.all(servers.map(register))
    }
    await dc.until('dc2 has a leader', async () => (await dc.send('PUT /v1/kv/a?dc=dc2')) === '200 true')
    await change()
    const seen = observe(dc)
    const ageOf = ({ what, at, version }: Observation) =>
      at - (acknowledgedAt[Number(what.includes('dc2'))]![version + 1] ?? at)

    await dc.sleep(25_000)
    assert.equal(new Set(seen.map(({ what }) => what)).size, 13)
    for (const { what, reportedMs } of seen)
      assert.ok(
        reportedMs <= (what.includes('dc2') ? 10_000 : 5000),
        `${what} reports ${reportedMs} ms while all is well`,
      )

    const congestions: [Machine[], Lane][] = [
      [servers, 'admission'],
      [[dc.remote], 'admission'],
      [servers, 'streams'],
      [[dc.client], 'admission'],
      [[dc.client], 'watches'],
    ]
    for (const [machines, lane] of congestions) {
      seen.length = 0
      // Both writes are admitted before the congestion. The first ends the blocking queries, whose successors then
      // queue.
      for (const { disk } of servers) disk.writeMs = 300
      const changes = [change(), dc.sleep(50).then(change)]
      await dc.sleep(100)
      const ends = machines.map((machine) => machine.congest(lane))
      await Promise.all([...changes, dc.sleep(CONGESTION_MS)])
      for (const end of ends) end()
      await dc.sleep(12_000)
      const where = `${lane} at ${machines.map(({ name }) => name)}`
      assert.ok(
        seen.some((each) => ageOf(each) > CONGESTION_MS / 2),
        `nothing waits in ${where}`,
      )
      const understated = seen.filter((each) => ageOf(each) > each.reportedMs + TOLERANCE_MS)
      assert.deepEqual([...new Set(understated.map(({ what }) => what))], [], where)
    }
  }))

test('every kind of read honors max_stale', () =>
  inDatacenter(3, async (dc) => {
    const leader = await dc.leader()
    const at = dc.servers.find((server) => server !== leader)!
    for (const server of dc.servers) if (server !== at) server.powerOff()
    await dc.sleep(10_000)
    for (const path of ['kv/writable?', 'kv/?keys&', 'session/list?', 'query?', 'config/service-defaults?']) {
      assert.match(await dc.send(`GET /v1/${path}max_stale=1h`, '', { at }), /^200 /, path)
      assert.match(await dc.send(`GET /v1/${path}max_stale=5s`, '', { at }), /^500 No cluster leader/, path)
    }
  }))
