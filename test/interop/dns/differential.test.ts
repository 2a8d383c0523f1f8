/**
 * Sends the DNS questions of src/serve/testdata/dns/questions.txt to Consul and Proconsul over UDP and TCP, with the
 * same catalog in both. Only the servers' ports may differ.
 */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { type AgentProcess, realConsul, runCommand, settled, startAgentProcess } from '../../support/process.ts'
import { missingConsul } from '../../support/real-consul.ts'

const REAL = { '1.8.7': realConsul(), '1.16.4': process.env.REAL_CONSUL_1_16 }

/** After 1.8, servers have their version in the node metadata, which is returned as TXT records. */
const SINCE_1_8 = /consul-version=| of TXT 0$/

for (const [version, command] of Object.entries(REAL)) {
  const skip = missingConsul(version)
  test(`DNS responses match those of Consul ${version}`, { skip }, async () => {
    const args = ['-dev', '-node=x', '-log-level=err']
    const agents: AgentProcess[] = []
    try {
      const theirArgs = version === '1.8.7' ? args : [...args, '-grpc-tls-port=-1']
      agents.push(await startAgentProcess(args), await startAgentProcess(theirArgs, { command }))
      await Promise.all(agents.map((agent) => settled(agent)))
      const addresses = agents.flatMap(({ ports }) => [`http://127.0.0.1:${ports.http}`, `127.0.0.1:${ports.dns}`])
      const script = join(import.meta.dirname, 'compare.ts')
      const { stdout, stderr } = await runCommand([script, 'compare', ...addresses, version], {
        command: process.execPath,
      })
      const lines = stdout.trimEnd().split('\n')
      assert.match(lines.pop()!, /^\d{3,} questions, \d+ answered differently$/, stderr)
      // Proconsul's lines start with a minus and Consul's with a plus. With the ports masked they must be equal.
      const linesOf = (sign: string, { ports }: AgentProcess) =>
        lines
          .filter((line) => line.startsWith(`  ${sign} `) && !(version === '1.8.7' && SINCE_1_8.test(line)))
          .map((line) => line.slice(4).replace(` ${ports.server} `, ' <server> '))
      assert.deepEqual(linesOf('-', agents[0]!), linesOf('+', agents[1]!), stdout)
    } finally {
      await Promise.all(agents.map((agent) => agent.kill()))
    }
  })
}
