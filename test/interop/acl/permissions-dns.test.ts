/**
 * Compares DNS under ACLs with Consul 1.16.4. DNS queries carry no token, so the agent's default token applies. The
 * test sets each generated token as the default in turn and repeats the same queries.
 *
 * See permissions.test.ts for recording.
 */

import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { parseQuestion } from '../../../src/serve/dns-questions.testing.ts'
import { describeAnswer } from '../../../src/wire/dns/describe.ts'
import { queryRaw } from '../../support/dns-bytes.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { put } from '../harness/request-table.ts'
import { Live } from '../harness/targets.ts'
import { MANAGEMENT, randomPermissions, SECRETS } from './random-permissions.ts'
import { startSecured } from './secured-agents.ts'

const real = process.env.REAL_CONSUL_1_16
const records = process.env.INTEROP_RECORD === 'permissions'
const SEED = 1

const NAMES = [
  ...['api', 'api-db', 'web', 'gate', 'consul', 'none'].map((name) => `${name}.service.consul.`),
  ...['web.connect.consul.', 'api.connect.consul.', 'door.ingress.consul.'],
  ...['x', 'n-a', 'n-b', 'n-ab'].map((name) => `${name}.node.consul.`),
  ...['q-a', 'q-b', 'qq', 'tpl-web'].map((name) => `${name}.query.consul.`),
]
const QUESTIONS = [
  ...NAMES.flatMap((name) => ['A', 'SRV'].map((type) => parseQuestion(`${name} ${type} edns=4096`))),
  parseQuestion('3.0.0.10.in-addr.arpa. PTR'),
  parseQuestion('9.0.0.10.in-addr.arpa. PTR'),
]

/** Summarizes the header and answer section. The authority and additional sections are compared in other tests. */
function summarize(response: Uint8Array | undefined, port: number): string {
  const lines = describeAnswer(response, false).filter((line) => /^(answers|id|no answer|unreadable)/.test(line))
  return lines.join(', ').replaceAll(` ${port} `, ' <server> ')
}

suite("DNS with the agent's default token", () => {
  for (const defaultPolicy of ['allow', 'deny'] as const) {
    const path = join(import.meta.dirname, '../testdata/consul-1.16.4', `permissions-dns-${defaultPolicy}.json.br`)
    const skip = !existsSync(path) && NO_CONSUL_1_16
    test(`matches Consul with the default policy ${defaultPolicy}`, { skip }, async () => {
      const agents = await startSecured(defaultPolicy, real)
      try {
        const [ours, live] = await Promise.all(
          agents.map(async (agent) => {
            const side = new Live(agent, 'server', MANAGEMENT)
            await side.settle()
            for (const request of randomPermissions(SEED, 0)) await side.send(request)
            const answers: string[] = []
            for (const token of ['', MANAGEMENT, ...SECRETS]) {
              const headers = { 'X-Consul-Token': MANAGEMENT }
              await side.send(put('/v1/agent/token/default', { Token: token }, { headers }))
              for (const question of QUESTIONS) {
                const response = await queryRaw(`127.0.0.1:${agent.ports.dns}`, question)
                answers.push(`${question.line} by ${token}: ${summarize(response, agent.ports.server)}`)
              }
            }
            side.close()
            return answers
          }),
        )
        const theirs = live ?? (JSON.parse(brotliDecompressSync(readFileSync(path)).toString()) as string[])
        if (records) writeFileSync(path, brotliCompressSync(JSON.stringify(theirs)))
        // An unknown or hidden address gets NXDOMAIN, as in later versions of Consul.
        const expected = theirs.map((line) =>
          /\.arpa\. PTR/.test(line) ? line.replace(' rcode 2 ', ' rcode 3 ') : line,
        )
        const different = ours!.flatMap((response, i) =>
          response === expected[i] ? [] : [`${response}\n-- theirs\n${theirs[i]}`],
        )
        assert.equal(different.length, 0, `${different.length} of ${ours!.length} differ:\n${different.join('\n')}`)
      } finally {
        await Promise.all(agents.map((agent) => agent.kill()))
      }
    })
  }
})
