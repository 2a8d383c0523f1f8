/**
 * A primary and a secondary datacenter, one Consul and one Proconsul. Config entries and intentions written in either
 * are stored in the primary and replicated to the secondary.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type AgentProcess, realConsul, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { makeUntil } from '../../support/until.ts'

const real = realConsul()
const skip = NO_CONSUL

const WAIT_MS = 60_000

const until = makeUntil(WAIT_MS)

const ROLES = [
  { primary: real, secondary: undefined, named: 'Consul primary, Proconsul secondary', intentions: true },
  // A Consul secondary replicates intentions only once it has an intermediate CA signed by the primary.
  { primary: undefined, secondary: real, named: 'Proconsul primary, Consul secondary', intentions: false },
]

suite('replication between Consul and Proconsul', { skip, timeout: 400_000 }, () => {
  for (const { primary, secondary, named, intentions } of ROLES) {
    test(named, async () => {
      const agents: AgentProcess[] = []
      const start = async (datacenter: string, command: string | undefined) => {
        const hcl = '-hcl=primary_datacenter = "first"'
        // Dev mode declares a node failed after a third of a second, which is too short on a busy machine.
        const slowerProbes = '-hcl=gossip_wan { probe_interval = "500ms" probe_timeout = "500ms" suspicion_mult = 6 }'
        const args = ['-dev', `-node=s-${datacenter}`, `-datacenter=${datacenter}`, '-log-level=err', hcl, slowerProbes]
        const agent = await startAgentProcess(args, command === undefined ? {} : { command })
        agents.push(agent)
        return agent
      }
      try {
        const first = await start('first', primary)
        const second = await start('second', secondary)
        await second.http('PUT', `/v1/agent/join/127.0.0.1:${first.ports.serfWan}?wan=1`)
        const protocolAt = async (agent: AgentProcess, name: string) => {
          const { status, body } = await agent.http('GET', `/v1/config/service-defaults/${name}`)
          return status === 200 ? JSON.parse(body).Protocol : status
        }
        const put = (agent: AgentProcess, Protocol: string, Name = 'web') =>
          agent.http('PUT', '/v1/config', JSON.stringify({ Kind: 'service-defaults', Name, Protocol }))
        await until('a write in the secondary arrives in the primary', async () => {
          return (await put(second, 'http')).body.trim() === 'true' && (await protocolAt(first, 'web')) === 'http'
        })
        assert.equal((await put(first, 'grpc', 'api')).status, 200)
        for (const [name, protocol] of [
          ['web', 'http'],
          ['api', 'grpc'],
        ] as const) {
          await until(
            `${name} is replicated to the secondary`,
            async () => (await protocolAt(second, name)) === protocol,
          )
        }
        assert.equal((await put(first, 'tcp')).status, 200)
        await until('an update is replicated', async () => (await protocolAt(second, 'web')) === 'tcp')
        assert.equal((await second.http('DELETE', '/v1/config/service-defaults/web')).status, 200)
        assert.equal(await protocolAt(first, 'web'), 404)
        await until('a deletion is replicated', async () => (await protocolAt(second, 'web')) === 404)
        if (!intentions) return
        const intention = JSON.stringify({ SourceName: 'a', DestinationName: 'b', Action: 'deny' })
        const { body } = await second.http('POST', '/v1/connect/intentions', intention)
        const path = `/v1/connect/intentions/${JSON.parse(body).ID}`
        assert.equal(JSON.parse((await first.http('GET', path)).body).Action, 'deny')
        await until('the intention is replicated', async () => (await second.http('GET', path)).status === 200)
        assert.equal((await first.http('DELETE', path)).status, 200)
        await until('the intention is deleted', async () => (await second.http('GET', path)).status === 404)
      } finally {
        await Promise.all(agents.map((agent) => agent.kill()))
      }
    })
  }
})
