/**
 * Migrates a secured Consul 1.16 datacenter with Connect to Proconsul, one server at a time, while an application
 * writes, requests certificates and watches through Consul client agents with default settings. No acknowledged write
 * is lost, no request is denied, and no watch goes stale. With PROCONSUL_LONG_TESTS it also migrates back.
 */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import { SHORT_TIMEOUTS } from '../../support/elections.ts'
import { RULES, startMeshLoad } from '../../support/mesh-load.ts'
import { type Kind, missing, type SecuredAgent, secured } from '../../support/secured.ts'

const LONG = process.env.PROCONSUL_LONG_TESTS !== undefined
/** An election takes a second or two, and longer on a busy machine. */
const PAUSE_MS_MAX = 10_000
const settings = { performance: { ...SHORT_TIMEOUTS.performance, leave_drain_time: '100ms', rpc_hold_timeout: '30s' } }

suite('a rolling migration of a Consul 1.16 mesh', {
  skip: missing('1.16.4'),
  timeout: LONG ? 900_000 : 400_000,
}, () => {
  const all = secured()
  after(() => all.stop())
  let servers: SecuredAgent[] = []

  async function voters(): Promise<string[]> {
    const path = '/v1/operator/raft/configuration?stale'
    const { Servers } = await servers[0]!.must<{ Servers: { Node: string; Voter: boolean }[] }>('GET', path)
    return Servers.filter(({ Voter }) => Voter).map(({ Node }) => Node)
  }

  /** As operators do it: the new server becomes a voter before the old one leaves. */
  async function replace(old: SecuredAgent, kind: Kind, name: string): Promise<void> {
    const fresh = await all.start({ kind, name, server: true, settings, expect: 0, lan: servers })
    await all.until(`${name} votes`, async () => (await voters()).includes(name))
    servers = [...servers.filter((each) => each !== old), fresh]
    let isGone = false
    void old.agent.exited.then(() => {
      isGone = true
    })
    // On a busy machine, a Consul server's leave can time out and leave it running.
    await all.until(`${old.name} exits`, async () => {
      if (!isGone) await old.request('PUT', '/v1/agent/leave').catch(() => {})
      return isGone
    })
    await all.until(`${old.name} is removed`, async () => !(await voters()).includes(old.name))
  }

  test(`server by server${LONG ? ', and back again' : ''}, under load`, async (context) => {
    for (const name of ['a0', 'a1', 'a2']) {
      servers.push(await all.start({ kind: '1.16.4', name, server: true, settings, expect: 3, lan: servers }))
    }
    await all.until('there is a certificate authority', async () =>
      (await servers[0]!.request('GET', '/v1/connect/ca/roots')).body.includes('BEGIN CERTIFICATE'),
    )
    const { ID } = await servers[0]!.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: 'app', Rules: RULES })
    const { SecretID } = await servers[0]!.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
    const clients = [
      await all.start({ kind: '1.16.4', name: 'client-0', lan: servers }),
      await all.start({ kind: '1.16.4', name: 'client-1', lan: servers }),
    ]
    for (const client of clients) {
      await all.until(`${client.name} knows the token`, async () => {
        const { status } = await client.request('PUT', '/v1/kv/app/first', 'x', SecretID)
        return status === 200
      })
    }

    const load = startMeshLoad(clients, SecretID)
    try {
      await load.waitForProgress()
      for (const kind of LONG ? (['ours', '1.16.4'] as const) : (['ours'] as const)) {
        for (const [n, old] of [...servers].entries()) {
          await replace(old, kind, `${kind === 'ours' ? 'b' : 'c'}${n}`)
          await load.waitForProgress()
          context.diagnostic(`${old.name} is replaced: ${JSON.stringify(load.longest)}`)
        }
      }
      await load.verify(servers)
    } finally {
      await load.stop()
    }
    context.diagnostic(JSON.stringify(load.counts()))
    assert.ok(Math.max(...Object.values(load.longest)) < PAUSE_MS_MAX, JSON.stringify(load.longest))
  })
})
