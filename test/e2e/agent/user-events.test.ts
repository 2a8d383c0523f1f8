/** User events and membership over HTTP, on an in-process agent. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Agent } from '../../../src/testing.ts'
import { startTestAgent } from '../../support/checked-agent.ts'

interface UserEvent {
  ID: string
  Name: string
  Payload: string | null
  LTime: number
}

/** Dev mode declares a node dead after a third of a second of silence, which is too short on a busy machine. */
const RELAXED_GOSSIP = { probe_interval: '500ms', probe_timeout: '500ms', suspicion_mult: 8 }

const [LEAVING, LEFT] = [2, 3]

suite('events and members over HTTP', () => {
  let agent: Agent
  before(async () => {
    agent = await startTestAgent({ config: { node_name: 'x', gossip_lan: RELAXED_GOSSIP } })
  })
  after(() => agent.stop())

  const put = (path: string, body?: string) => fetch(`${agent.http}${path}`, { method: 'PUT', body })
  const list = async (query = '') => {
    const response = await fetch(`${agent.http}/v1/event/list${query}`)
    return { index: response.headers.get('x-consul-index')!, events: (await response.json()) as UserEvent[] }
  }

  test('a fired event is listed and wakes blocking queries; the index identifies the last event', async () => {
    assert.deepEqual(await list(), { index: '1', events: [] })
    const waiting = list('?index=1&wait=60s')
    const fired = (await (await put('/v1/event/fire/deploy?node=^x$', 'v2')).json()) as UserEvent
    assert.equal(fired.LTime, 0)
    const woken = await waiting
    assert.deepEqual(woken.events, [{ ...fired, Payload: 'djI=', LTime: woken.events[0]!.LTime }])
    const hex = fired.ID.replaceAll('-', '')
    assert.equal(woken.index, String(BigInt(`0x${hex.slice(0, 16)}`) ^ BigInt(`0x${hex.slice(16)}`)))

    // An event filtered to another node is not listed, and `name` selects only matching events.
    await put('/v1/event/fire/elsewhere?node=^y$')
    await put('/v1/event/fire/other')
    assert.deepEqual(
      (await list()).events.map(({ Name }) => Name),
      ['deploy', 'other'],
    )
    const named = await list('?name=deploy')
    assert.deepEqual([named.events.length, named.index], [1, woken.index])
    assert.deepEqual(await list(`?name=deploy&index=${woken.index}&wait=1ms`), named)
  })

  test('invalid or oversized events are rejected', async () => {
    for (const [path, body, status, message] of [
      ['/v1/event/fire/', '', 400, /^Missing name$/],
      ['/v1/event/fire/x?tag=t', '', 500, /^Cannot provide tag filter without service filter$/],
      ['/v1/event/fire/x?node=(', '', 500, /^Invalid node filter/],
      ['/v1/event/fire/x', 'y'.repeat(600), 500, /segment "": user event exceeds configured limit of 512 bytes/],
    ] as const) {
      const response = await put(path, body)
      assert.equal(response.status, status, path)
      assert.match(await response.text(), message)
    }
  })

  test('joining an unreachable address and force-leaving an unknown node fail with the reason', async () => {
    const unreachable = await put('/v1/agent/join/127.0.0.1:1')
    assert.equal(unreachable.status, 500)
    assert.match(
      await unreachable.text(),
      /Failed to join 127\.0\.0\.1: dial tcp 127\.0\.0\.1:1: connect: connection refused/,
    )
    const unknownNode = await put('/v1/agent/force-leave/stranger')
    assert.equal(unknownNode.status, 500)
    assert.equal(await unknownNode.text(), "agent: No node found with name 'stranger'")
  })

  test('members report their dynamically chosen ports', async () => {
    const members = async (query: string) =>
      (await (await fetch(`${agent.http}/v1/agent/members${query}`)).json()) as {
        Name: string
        Port: number
        Tags: Record<string, string>
      }[]
    const [lan] = await members('')
    const [wan] = await members('?wan=1')
    assert.equal(lan!.Name, 'x')
    assert.equal(wan!.Name, 'x.dc1')
    assert.ok(lan!.Port > 0 && wan!.Port > 0 && lan!.Port !== wan!.Port)
    assert.equal(lan!.Tags.wan_join_port, String(wan!.Port))
  })

  test('force-leave finds a member by its name in any case', async (t) => {
    // An agent of its own, since the member stays in its list.
    const own = await startTestAgent({ config: { node_name: 'own', gossip_lan: RELAXED_GOSSIP } })
    t.after(() => own.stop())
    const members = async () =>
      (await (await fetch(`${own.http}/v1/agent/members`)).json()) as { Name: string; Port: number; Status: number }[]
    const retry_join = [`127.0.0.1:${(await members())[0]!.Port}`]
    const gone = await startTestAgent({
      config: { node_name: 'Gone', server: false, gossip_lan: RELAXED_GOSSIP, retry_join },
    })
    await gone.stop()
    assert.equal((await fetch(`${own.http}/v1/agent/force-leave/gONE`, { method: 'PUT' })).status, 200)
    const { Status } = (await members()).find(({ Name }) => Name === 'Gone')!
    assert.ok([LEAVING, LEFT].includes(Status), `status ${Status}`)
  })

  test('an agent starts even if start_join fails', async () => {
    const alone = await startTestAgent({ config: { node_name: 'y', start_join: ['127.0.0.1:1'] } })
    await alone.stop()
  })

  test('two agents in one process join through retry_join', async (t) => {
    const port = async (of: Agent) => {
      const members = (await (await fetch(`${of.http}/v1/agent/members`)).json()) as { Port: number }[]
      return members[0]!.Port
    }
    const other = await startTestAgent({
      config: { node_name: 'z', gossip_lan: RELAXED_GOSSIP, retry_join: [`127.0.0.1:${await port(agent)}`] },
    })
    t.after(() => other.stop())
    const names = async (of: Agent) => {
      const members = (await (await fetch(`${of.http}/v1/agent/members`)).json()) as { Name: string; Status: number }[]
      return members
        .filter(({ Status }) => Status === 1)
        .map(({ Name }) => Name)
        .sort()
    }
    const until = Date.now() + 120_000
    while ((await names(agent)).length < 2 || (await names(other)).length < 2) assert.ok(Date.now() < until)
    assert.deepEqual(await names(agent), ['x', 'z'])
    assert.deepEqual(await names(other), ['x', 'z'])
    // The leader registers the new member once the two have elected a leader.
    const health = async () => {
      const response = await fetch(`${agent.http}/v1/health/node/z`)
      const text = await response.text()
      return response.ok ? (JSON.parse(text) as { Status: string }[]).map(({ Status }) => Status).join() : text
    }
    for (let status = ''; status !== 'passing'; status = await health()) assert.ok(Date.now() < until, status)
  })
})
