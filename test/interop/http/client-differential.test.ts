/**
 * Differential test of client agents: a Consul 1.16.4 client and a Proconsul client, each with its own server, get the
 * same requests in the same order and must respond alike.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { SideBySide } from '../harness/differential.ts'
import { CACHED_AGE, EARLY_HIT, KNOWN_DIFFERENCES, type KnownDifference } from '../harness/known-differences.ts'
import type { Request } from '../harness/request-table.ts'
import { randomRequests } from './random-requests.ts'
import { TABLES as ALL_TABLES } from './tables.ts'

const real = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16

/** INTEROP_SEED selects other random requests. */
const SEED = Number(process.env.INTEROP_SEED ?? 2)
const RANDOM_REQUESTS = 300

const TABLE_NAMES = ['golden', 'kv', 'catalog', 'health', 'cache', 'session', 'agent', 'large', 'protocol']
const TABLES: Record<string, readonly Request[]> = {
  ...Object.fromEntries(TABLE_NAMES.map((name) => [name, ALL_TABLES[name]!])),
  [`random, seed ${SEED}`]: randomRequests(SEED, RANDOM_REQUESTS),
}

/** These agents are not in dev mode, so profiles are disabled. */
const DISABLED_PROFILES: KnownDifference = {
  request: /^\w+ \/debug\/pprof\//,
  reason: 'disabled profiles give 401, as in Consul 1.8',
  applies: (ours, theirs) => ours.status === 401 && theirs.status === 404,
}

/**
 * Consul's servers mark the refresh of a cached list of services as "not modified" although it has changed, so Consul's
 * clients keep the first list. A token per table gives each a cache entry of its own.
 */
function withOwnCacheEntry(table: string, request: Request): Request {
  if (!/^\/v1\/catalog\/services\?.*cached/.test(request.url)) return request
  return { ...request, headers: { ...request.headers, 'X-Consul-Token': table } }
}

/**
 * Requests that are tested only on servers: a null check forwarded by a client crashes Consul's server, and nested
 * sidecars differ.
 */
const FOR_SERVERS = /"Checks?":\[null\]|"SidecarService"/
/** Requests that depend on measured coordinates, which are random and keep changing. */
const MEASURED = /near=(_agent|\{node\}|x|s)\b|^\/v1\/coordinate\/node/

/** Fixed node IDs. An unknown node name is tried as an ID prefix, so a random ID might match `b2`. */
const IDS = { server: '77777777-7777-4777-8777-777777777777', client: '99999999-9999-4999-8999-999999999999' }

/**
 * Dev mode declares a member failed after a third of a second, which invalidates sessions and is too short on a busy
 * machine.
 */
const SLOW_GOSSIP = '-hcl=gossip_lan { probe_interval = "1s" probe_timeout = "500ms" suspicion_mult = 8 }'

/** The implementation of the servers behind the two client agents. */
for (const kind of ['ours', 'theirs'] as const) {
  suite(`client agents compared with Consul, with ${kind} servers`, { skip }, () => {
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-clients-'))
    const agents: AgentProcess[] = []
    let both: SideBySide

    before(async () => {
      const sides = await Promise.all(
        [{}, { command: real! }].map(async (client, at) => {
          const serverArgs = [
            '-dev',
            '-node=s',
            `-node-id=${IDS.server}`,
            '-log-level=err',
            '-hcl=ports { grpc_tls = -1 }',
            SLOW_GOSSIP,
          ]
          const server = await startAgentProcess(serverArgs, kind === 'ours' ? {} : { command: real! })
          agents.push(server)
          // Wait for the server's startup writes, which would otherwise get unpredictable indexes during the
          // comparison.
          await settled(server, 's')
          const args = [
            '-node=x',
            `-node-id=${IDS.client}`,
            '-bind=127.0.0.1',
            `-data-dir=${join(folder, String(at))}`,
            `-retry-join=127.0.0.1:${server.ports.serfLan}`,
            '-log-level=err',
            '-hcl=ports { grpc_tls = -1 }',
          ]
          const agent = await startAgentProcess(args, client)
          agents.push(agent)
          // The server's ports also appear in the client's responses.
          const { server: rpc, serfLan: serverLan, serfWan: serverWan } = server.ports
          return { ...agent, ports: { ...agent.ports, server: rpc, serverLan, serverWan } }
        }),
      )
      both = new SideBySide(
        sides[0]!,
        sides[1]!,
        [...KNOWN_DIFFERENCES, DISABLED_PROFILES, CACHED_AGE, EARLY_HIT],
        'client',
      )
      await both.begin()
    })
    after(async () => {
      both?.close()
      await Promise.all(agents.map((agent) => agent.kill()))
      rmSync(folder, { recursive: true, force: true })
    })

    for (const [name, requests] of Object.entries(TABLES)) {
      test(`${name}: ${requests.length} requests get the same responses`, async () => {
        const selected = requests.filter(({ body, url }) => !FOR_SERVERS.test(String(body)) && !MEASURED.test(url))
        const found = await both.differences(selected.map((each) => withOwnCacheEntry(name, each)))
        await Promise.all(agents.map(destroyExpiringSessions))
        assert.equal(found.length, 0, `${found.length} differ:\n${found.join('\n')}`)
      })
    }
  })
}

/** They would expire during a later table, and not at the same moment on both sides. */
async function destroyExpiringSessions(agent: AgentProcess): Promise<void> {
  const sessions: { ID: string; TTL: string }[] = JSON.parse((await agent.http('GET', '/v1/session/list')).body)
  for (const { ID, TTL } of sessions) if (TTL !== '') await agent.http('PUT', `/v1/session/destroy/${ID}`)
}
