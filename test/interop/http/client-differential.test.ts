/**
 * Differential test of client agents: a Consul 1.16.4 client and a Proconsul client, each with its own server, get the
 * same requests in the same order and must respond alike.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { GOLDEN_REQUESTS } from '../../support/http-requests.ts'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { SideBySide } from '../harness/differential.ts'
import { KNOWN_DIFFERENCES } from '../harness/known-differences.ts'
import type { Request } from '../harness/request-table.ts'
import { randomRequests } from './random-requests.ts'
import { AGENT_REQUESTS } from './requests/agent.ts'
import { CACHE_REQUESTS } from './requests/cache.ts'
import { CATALOG_REQUESTS } from './requests/catalog.ts'
import { HEALTH_REQUESTS } from './requests/health.ts'
import { KV_REQUESTS } from './requests/kv.ts'
import { LARGE_REQUESTS } from './requests/large.ts'
import { PROTOCOL_REQUESTS } from './requests/protocol.ts'
import { SESSION_REQUESTS } from './requests/session.ts'

const real = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16

/** INTEROP_SEED selects other random requests. */
const SEED = Number(process.env.INTEROP_SEED ?? 2)
const RANDOM_REQUESTS = 300

const TABLES: Record<string, readonly Request[]> = {
  'the requests of the golden responses': GOLDEN_REQUESTS.map(({ save, ...rest }) => ({
    ...rest,
    saveId: save,
  })),
  'the key/value store': KV_REQUESTS,
  'the catalog': CATALOG_REQUESTS,
  health: HEALTH_REQUESTS,
  'the cache': CACHE_REQUESTS,
  sessions: SESSION_REQUESTS,
  'agent endpoints': AGENT_REQUESTS,
  'bodies of more than a MiB': LARGE_REQUESTS,
  'methods, paths, headers and unknown routes': PROTOCOL_REQUESTS,
  [`random, seed ${SEED}`]: randomRequests(SEED, RANDOM_REQUESTS),
}

/**
 * Requests that are tested only on servers: a null check forwarded by a client crashes Consul's server, nested sidecars
 * differ, and a TTL of one nanosecond races with the check's registration.
 */
const FOR_SERVERS = /"Checks?":\[null\]|"SidecarService"|"TTL":1\}/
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
      both = new SideBySide(sides[0]!, sides[1]!, KNOWN_DIFFERENCES, 'client')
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
        const found = await both.differences(selected)
        assert.equal(found.length, 0, `${found.length} differ:\n${found.join('\n')}`)
      })
    }
  })
}
