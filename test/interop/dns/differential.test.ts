/**
 * The table of DNS questions (src/serve/testdata/dns/questions.txt), asked of the real Consul and of ours over UDP and TCP
 * while both hold the same catalog. Only the ports of the servers may differ.
 */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { type AgentProcess, realConsul, runCommand, settled, startAgentProcess } from '../../support/process.ts'
import { missingConsul } from '../../support/real-consul.ts'

const REAL = { '1.8.7': realConsul(), '1.16.4': process.env.REAL_CONSUL_1_16 }

/** Servers tell their version as metadata, and nodes' metadata comes along as text. */
const SINCE_1_8 = /consul-version=| of TXT 0$/

for (const [version, command] of Object.entries(REAL)) {
  const skip = missingConsul(version)
  test(`DNS questions are answered as by ${version}`, { skip }, async () => {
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
      // Lines of ours begin with a minus, those of the real one with a plus: with the ports gone, they cancel out.
      const told = (sign: string, { ports }: AgentProcess) =>
        lines
          .filter((line) => line.startsWith(`  ${sign} `) && !(version === '1.8.7' && SINCE_1_8.test(line)))
          .map((line) => line.slice(4).replace(` ${ports.server} `, ' <server> '))
      assert.deepEqual(told('-', agents[0]!), told('+', agents[1]!), stdout)
    } finally {
      await Promise.all(agents.map((agent) => agent.kill()))
    }
  })
}
