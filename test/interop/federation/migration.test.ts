/**
 * Migrates a federation from Consul to Proconsul server by server, starting with either datacenter. Writes to the
 * primary must reach the secondary throughout.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type Kind, MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'

const ORDERS = [
  ['second', 'first'],
  ['first', 'second'],
] as const
const PAUSE_MS = 50

interface Peer {
  ID: string
  Node: string
  Leader: boolean
  Voter: boolean
}
const skip = missing('1.16.4')
suite('migrating a federation server by server', { skip, timeout: 200_000 }, () => {
  for (const order of ORDERS) {
    test(`the ${order[0]} datacenter first`, async () => {
      const all = secured()
      const start = (kind: Kind, datacenter: string, lan: SecuredAgent[], wan: SecuredAgent[]) =>
        all.start({
          kind,
          name: `${kind === 'ours' ? 'new' : 'old'}-${datacenter}`,
          datacenter,
          lan,
          wan,
          server: true,
          expect: lan.length === 0 ? 1 : 0,
          settings: { primary_datacenter: 'first', connect: { enabled: true } },
          acl: { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT } },
        })
      const rootOf = async (at: SecuredAgent) =>
        (await at.must<{ ActiveRootID: string }>('GET', '/v1/connect/ca/roots')).ActiveRootID
      /** The current server of each datacenter. */
      const current: Record<string, SecuredAgent> = {}
      const written: string[] = []
      let finished = false

      async function write(): Promise<void> {
        for (let n = 0; !finished; n++) {
          const Name = `n-${n}`
          const policy = await current.first!.request('PUT', '/v1/acl/policy', { Name }).catch(() => undefined)
          const entry = { Kind: 'service-defaults', Name }
          const done = await current.first!.request('PUT', '/v1/config', entry).catch(() => undefined)
          if (policy?.status === 200 && done?.status === 200) written.push(Name)
          await new Promise((next) => setTimeout(next, PAUSE_MS))
        }
      }

      /** Waits until all earlier writes and one new write have been replicated. */
      async function waitForReplication(what: string): Promise<void> {
        const wanted = written.length + 1
        await all.until(`${what}: writes go on`, async () => written.length >= wanted)
        const names = written.slice(0, wanted)
        const missed = async () => {
          const entries = await current.second!.must<{ Name: string }[]>('GET', '/v1/config/service-defaults')
          const policies = await current.second!.must<{ Name: string }[]>('GET', '/v1/acl/policies')
          const has = (rows: { Name: string }[], name: string) => rows.some(({ Name }) => Name === name)
          return names.filter((name) => !has(entries, name) || !has(policies, name))
        }
        await all.until(`${what}: the secondary follows`, async () => (await missed()).length === 0)
      }

      try {
        current.first = await start('1.16.4', 'first', [], [])
        await all.until('the primary has a root', async () => (await rootOf(current.first!)) !== '')
        current.second = await start('1.16.4', 'second', [], [current.first])
        const root = await rootOf(current.first)
        await all.until('the secondary has it, too', async () => (await rootOf(current.second!)) === root)
        const writes = write()
        await waitForReplication('before')
        for (const datacenter of order) {
          const [old, other] = [current[datacenter]!, current[datacenter === 'first' ? 'second' : 'first']!]
          const fresh = await start('ours', datacenter, [old], [other])
          const peers = async () => {
            const raft = await fresh.must<{ Servers: Peer[] }>('GET', '/v1/operator/raft/configuration')
            return new Map(raft.Servers.map((peer) => [peer.Node, peer]))
          }
          await all.until(`${fresh.name} votes`, async () => (await peers()).get(fresh.name)?.Voter === true)
          current[datacenter] = fresh
          await waitForReplication(`${fresh.name} joined`)
          // With two voters, neither can stop until it has been removed from Raft.
          await all.until(`${fresh.name} leads`, async () => {
            const [own, other] = [(await peers()).get(fresh.name)!, (await peers()).get(old.name)!]
            if (!own.Leader) await old.must('POST', `/v1/operator/raft/transfer-leader?id=${own.ID}`)
            return (await fresh.request('DELETE', `/v1/operator/raft/peer?id=${other.ID}`)).status === 200
          })
          await old.agent.kill()
          await waitForReplication(`${old.name} left`)
          assert.equal(await rootOf(fresh), root)
          const leaf = await fresh.request('GET', `/v1/agent/connect/ca/leaf/of-${datacenter}`)
          assert.equal(leaf.status, 200, leaf.body)
        }
        finished = true
        await writes
        // Deletions replicate too, even of entries written before the migration.
        await current.first.must('DELETE', `/v1/config/service-defaults/${written[0]}`)
        await all.until('what is deleted goes', async () => {
          return (await current.second!.request('GET', `/v1/config/service-defaults/${written[0]}`)).status === 404
        })
      } finally {
        finished = true
        await all.stop()
      }
    })
  }
})
