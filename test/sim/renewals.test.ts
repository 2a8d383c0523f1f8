/** Batches of lease renewals, renewals under overload, and the bound on expiry, with whole agents in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Args } from '../../src/model/rpc.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import type { Machine } from './agents/machine.ts'

const WEB = '00000000-0000-4000-8000-00000000aaaa'
const OTHER = '00000000-0000-4000-8000-00000000bbbb'
const INVENTED = '00000000-0000-4000-8000-00000000cccc'

class Leases extends Datacenter {
  /** The requests and responses on the network, by method. */
  readonly #messages = new Map<string, number>()

  constructor(ofServers: object = {}) {
    const leases = { proconsul: { agentless: { leases: true } } }
    super(3, { shared: { connect: { enabled: false } }, ofServers: { ...leases, ...ofServers } })
    this.network.observe = (_, content) => {
      for (const [method] of Buffer.from(content)
        .toString('latin1')
        .matchAll(/Agentless\.Extend(All)?/g))
        this.#messages.set(method, (this.#messages.get(method) ?? 0) + 1)
    }
  }

  /** @returns how many RPCs have carried renewals since the previous call */
  takeCalls(): { alone: number; batches: number } {
    const count = (method: string) => (this.#messages.get(method) ?? 0) / 2
    const calls = { alone: count('Agentless.Extend'), batches: count('Agentless.ExtendAll') }
    this.#messages.clear()
    return calls
  }

  /** Registers a service with that many leases, and a token that may write only it. @returns their IDs */
  async addService(Service: string, SecretID: string, count: number, TTL: string): Promise<string[]> {
    await this.json('PUT /v1/acl/token', { SecretID, ServiceIdentities: [{ ServiceName: Service }] })
    const ids = Array.from({ length: count }, (_, n) => `${Service}-${n}`)
    const Checks = ids.map((Name) => ({ Name, ServiceID: Service, Status: 'passing', Definition: { TTL } }))
    await this.json('PUT /v1/catalog/register', { Node: 'tasks', Address: '10.0.0.2', Service: { Service }, Checks })
    return ids
  }

  renew(at: Machine, token: string, id: string, more = ''): Promise<string> {
    return this.send(`PUT /v1/catalog/renew/${id}?node=tasks${more}`, '', { at, token })
  }

  async critical(): Promise<string[]> {
    return (await this.json<{ CheckID: string }[]>('GET /v1/health/state/critical')).map(({ CheckID }) => CheckID)
  }

  async roles(): Promise<{ leader: Machine; follower: Machine }> {
    const leader = await this.leader()
    return { leader, follower: this.servers.find((server) => server !== leader)! }
  }
}

const count = (responses: string[], status: number) => responses.filter((each) => each.startsWith(`${status}`)).length

test('concurrent renewals share calls to the leader, and each has the result that it would have alone', () =>
  runIn(new Leases(), async (dc) => {
    const ids = await dc.addService('web', WEB, 200, '10s')
    const [theirs, changing] = (await dc.addService('other', OTHER, 2, '10s')) as [string, string]
    const { leader, follower } = await dc.roles()
    const unusual = (at: Machine) => [
      () => dc.renew(at, WEB, theirs),
      () => dc.renew(at, INVENTED, theirs),
      () => dc.renew(at, WEB, 'missing'),
      () => dc.renew(at, ROOT, ids[0]!, '&dc=nowhere'),
    ]
    for (const at of [follower, dc.client]) {
      // These also make the client agent look up the leader.
      for (const id of ids.slice(0, 60)) assert.equal(await dc.renew(at, WEB, id), '200')
      const alone: string[] = []
      for (const send of unusual(at)) alone.push(await send())
      assert.deepEqual([count(alone, 403), count(alone, 404), count(alone, 500)], [2, 1, 1], alone.join('\n'))
      assert.equal(dc.takeCalls().batches, 0)

      const usual = ids.map((id) => dc.renew(at, WEB, id))
      const status = at === follower ? 'warning' : 'passing'
      const change = dc.renew(at, OTHER, changing, `&status=${status}`)
      assert.deepEqual(await Promise.all(unusual(at).map((send) => send())), alone)
      assert.equal(count(await Promise.all([...usual, change]), 200), ids.length + 1)
      assert.match(await dc.send(`GET /v1/health/state/${status}`), new RegExp(changing))
      const calls = dc.takeCalls()
      assert.ok(calls.batches >= 3 && calls.batches + calls.alone <= 20, JSON.stringify(calls))
    }

    const query = {
      GroupBy: ['accessor', 'method'],
      Sort: 'requests',
      Limit: 100,
      Node: leader.name,
      Local: true,
    } as const
    const { Callers } = await leader.call('Operator.Top', { ...query, GroupBy: [...query.GroupBy], Token: ROOT })
    const busiest = Callers.find(({ Method }) => Method === 'RPC Agentless.Extend')!
    const { AccessorID } = JSON.parse((await dc.send('GET /v1/acl/token/self', '', { token: WEB })).slice(4))
    assert.deepEqual([busiest.Accessor, busiest.Requests], [AccessorID, 2 * (60 + ids.length + 4)])
  }))

test('expired leases are revived in batches, and a late copy of one undoes no newer status', () =>
  runIn(new Leases(), async (dc) => {
    const ids = await dc.addService('web', WEB, 200, '3s')
    const [theirs] = (await dc.addService('other', OTHER, 1, '3s')) as [string]
    const { leader, follower } = await dc.roles()
    const expiry = () => dc.until('the expiry', async () => (await dc.critical()).length === ids.length + 1)
    for (const at of [follower, dc.client]) {
      // These also make the client agent look up the leader.
      for (const id of ids.slice(0, 60)) assert.equal(await dc.renew(at, WEB, id), '200')
      await expiry()
      dc.takeCalls()
      const responses = await Promise.all([...ids, theirs].map((id) => dc.renew(at, WEB, id)))
      assert.deepEqual([count(responses, 200), count(responses, 403)], [ids.length, 1])
      const calls = dc.takeCalls()
      assert.ok(calls.batches + calls.alone <= 40, JSON.stringify(calls))
      assert.deepEqual(await dc.critical(), [theirs])
    }

    await expiry()
    const Renewals = [{ Token: WEB, Node: 'tasks', CheckID: ids[0]!, Status: 'passing', Output: '' } as const]
    const { ExpiredAt } = await leader.call('Agentless.ExtendAll', { Renewals })
    const revive = async (batch: Args<'Agentless.ExtendAll'>['Renewals'] = Renewals) =>
      (await leader.call('Agentless.ExtendAll', { Renewals: batch, ExpiredAt })).Renewed
    assert.deepEqual(await revive([{ ...Renewals[0]!, Token: OTHER }]), [false])
    assert.deepEqual(await revive(), [true])
    assert.equal(await dc.renew(leader, WEB, ids[0]!, '&status=warning'), '200')
    assert.deepEqual(await revive(), [false])
    await expiry()
    assert.deepEqual(await revive(), [false])
  }))

test('each renewal of a batch counts once against the request limits', () =>
  runIn(new Leases({ limits: { request_limits: { mode: 'enforcing', write_rate: 10 } } }), async (dc) => {
    const ids = await dc.addService('web', WEB, 100, '60s')
    const { leader } = await dc.roles()
    const Renewals = ids
      .slice(0, 60)
      .map((CheckID) => ({ Token: WEB, Node: 'tasks', CheckID, Status: 'passing', Output: '' }) as const)
    const served = async (batch: Args<'Agentless.ExtendAll'>['Renewals']) =>
      (await leader.call('Agentless.ExtendAll', { Renewals: batch })).Renewed.filter(Boolean).length
    // The bucket of 100 is full again.
    await dc.sleep(10_000)
    assert.equal(await served(Renewals.map((each) => ({ ...each, Status: 'warning' }))), 0)
    const total = (await served(Renewals)) + (await served(Renewals))
    assert.ok(total >= 95 && total <= 105, `${total} were served`)
    assert.match(await dc.renew(leader, WEB, ids[0]!), /^503 .*rate limit exceeded/)
    await assert.rejects(served([...Renewals, ...Renewals]), /limited to 64 renewals/)
  }))

test('only a leader with a quorum acknowledges a batch', () =>
  runIn(new Leases(), async (dc) => {
    const ids = await dc.addService('web', WEB, 2, '60s')
    const { leader, follower } = await dc.roles()
    const Renewals = ids.map(
      (CheckID) => ({ Token: WEB, Node: 'tasks', CheckID, Status: 'passing', Output: '' }) as const,
    )
    const renewedAt = async (server: Machine) => (await server.call('Agentless.ExtendAll', { Renewals })).Renewed
    await dc.until('the leader serves them', async () => (await renewedAt(leader)).every(Boolean))
    assert.deepEqual(await renewedAt(follower), [false, false])

    let hasSuccessor = false
    dc.onLog = (_, { message }) => (hasSuccessor ||= message === 'election won')
    leader.process.pause()
    await dc.until('an election', () => hasSuccessor)
    for (const server of dc.servers) if (server !== leader) server.powerOff()
    const late = renewedAt(leader)
    await dc.sleep(10)
    leader.process.resume()
    assert.deepEqual(await late, [false, false])
  }))

test('a leader whose queue stands still serves renewals, and expires a stopped lease on time', () =>
  runIn(new Leases(), async (dc) => {
    const [stopped, ...ids] = (await dc.addService('web', WEB, 31, '3s')) as [string, ...string[]]
    const { leader, follower } = await dc.roles()
    await dc.until('the follower has the token', async () => (await dc.renew(follower, WEB, stopped)) === '200')
    const stoppedAt = dc.world.now
    const relieve = leader.congest('admission')
    const critical = async () =>
      (await dc.send('GET /v1/health/state/critical?stale', '', { at: follower })).match(/web-\d+(?=","Name)/g)
    for (; dc.world.now < stoppedAt + 8_000; await dc.sleep(500)) {
      for (const token of ['anonymous', INVENTED]) void dc.renew(follower, token, stopped)
      const responses = await Promise.all(ids.map((id, n) => dc.renew(n % 3 === 0 ? leader : follower, WEB, id)))
      assert.equal(count(responses, 200), ids.length)
      if (dc.world.now > stoppedAt + 3_100) assert.deepEqual(await critical(), [stopped])
    }
    relieve()
  }))

test("a tenant that keeps renewing late delays no other's lease, session or expiring key", () =>
  runIn(new Leases(), async (dc) => {
    const ids = await dc.addService('other', OTHER, 100, '2s')
    const { leader } = await dc.roles()
    let isOver = false
    const renewLate = async () => {
      for (; !isOver; await dc.sleep(2_200)) await Promise.all(ids.map((id) => dc.renew(leader, OTHER, id)))
    }
    void renewLate()
    await dc.sleep(5_000)
    const [renewed, unrenewed] = (await dc.addService('web', WEB, 2, '3s')) as [string, string]
    assert.equal(await dc.renew(leader, WEB, renewed), '200')
    const session = { TTL: '10s', NodeChecks: [], Node: 'tasks' }
    const { ID } = await dc.json<{ ID: string }>('PUT /v1/session/create', session)
    await dc.json('PUT /v1/kv/expiring?expire-after=3s')
    await dc.sleep(3_200)
    assert.deepEqual(await dc.critical(), [renewed, unrenewed])
    assert.match(await dc.send('GET /v1/kv/expiring'), /^404/)
    await dc.sleep(17_000)
    assert.deepEqual(await dc.json(`GET /v1/session/info/${ID}`), [])
    isOver = true
  }))
