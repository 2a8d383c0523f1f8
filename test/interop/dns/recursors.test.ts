/**
 * Compares Consul and Proconsul on names outside the Consul domain and CNAMEs that point there. Both use the same two
 * recursors, the first of which is down, and then none that responds.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { parseQuestion } from '../../../src/serve/dns-questions.testing.ts'
import { describeAnswer } from '../../../src/wire/dns/describe.ts'
import { queryRaw } from '../../support/dns-bytes.ts'
import { type AgentProcess, realConsul, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { fakeRecursor } from '../../support/recursor.ts'

const real = realConsul()
const skip = NO_CONSUL

const NAMES = [
  'one',
  'many',
  'chain',
  'text',
  'nobody',
  'failing',
  'refused',
  'cut',
  'garbage',
  'short',
  'silent',
  'other-id',
]
const QUESTIONS = [
  ...NAMES.flatMap((name) => [`${name}.example. A`, `${name}.example. A edns=4096`, `${name}.Example. AAAA tcp`]),
  '9.9.9.9.in-addr.arpa. PTR',
  'x.service.consul. DS',
  'x.service.other. A',
  ...NAMES.flatMap((name) => [
    `to-${name}.service.consul. A`,
    `to-${name}.service.consul. A edns=4096`,
    `to-${name}.service.consul. SRV tcp`,
    `node-${name}.node.consul. A`,
    `to-${name}.service.alt. ANY`,
  ]),
  'loop.service.consul. A',
  'hop.service.consul. A',
]
const EXTERNAL = [
  ...NAMES.flatMap((name) => [
    { Node: `n-${name}`, Address: '10.1.1.1', Service: { Service: `to-${name}`, Address: `${name}.example`, Port: 1 } },
    { Node: `node-${name}`, Address: `${name}.example` },
  ]),
  { Node: 'n-loop', Address: '10.1.1.1', Service: { Service: 'loop', Address: 'hop.service.consul' } },
  { Node: 'n-hop', Address: '10.1.1.1', Service: { Service: 'hop', Address: 'loop.service.consul' } },
]

/** Intentional differences and their reasons. */
const DIFFERENCES: [RegExp, why: string][] = [
  [/^(to|node)-many\./, 'a CNAME does not count against the answer limit, also for a node'],
  [/^(to|node)-cut\./, 'a truncated recursor response is retried over TCP'],
  [/^to-text\..* (SRV|ANY)/, 'the IPv6 address is queried if there is no IPv4 address'],
  [/^(loop|hop)\./, 'a CNAME does not count against the answer limit'],
]

/** Attempts per question. On a busy machine the recursor timeout may expire, so differences are retried. */
const TRIES = 10

/** @returns Proconsul's result */
async function assertSame<T>(what: string, agents: AgentProcess[], ask: (agent: AgentProcess) => Promise<T>) {
  for (let tries = 1; ; tries++) {
    const results: T[] = []
    for (const agent of agents) results.push(await ask(agent))
    const [ours, theirs] = results as [T, T]
    if (DIFFERENCES.some(([lines]) => lines.test(what))) return ours
    if (tries < TRIES && !isDeepStrictEqual(ours, theirs)) continue
    assert.deepEqual(ours, theirs, what)
    return ours
  }
}

test('external names resolve as in Consul', { skip }, async () => {
  const [down, recursor] = [await fakeRecursor(), await fakeRecursor()]
  await down.close()
  const args = ['-dev', '-node=x', '-log-level=err', '-alt-domain=alt', `-recursor=127.0.0.1:${down.port}`]
  const config = ['-hcl', 'dns_config { recursor_timeout = "200ms" }']
  const agents: AgentProcess[] = []
  try {
    for (const command of [undefined, real]) {
      const full = [...args, `-recursor=127.0.0.1:${recursor.port}`, ...config]
      agents.push(await startAgentProcess(full, command === undefined ? {} : { command }))
    }
    for (const agent of agents) {
      for (const entry of EXTERNAL) {
        const { status } = await agent.http('PUT', '/v1/catalog/register', JSON.stringify(entry))
        assert.equal(status, 200)
      }
    }
    const ask = async (agent: AgentProcess, line: string) => {
      recursor.questions.length = 0
      const answer = await queryRaw(`127.0.0.1:${agent.ports.dns}`, parseQuestion(line))
      return { told: describeAnswer(answer, false), asked: [...recursor.questions] }
    }
    let asked = 0
    for (const line of QUESTIONS) {
      const ours = await assertSame(line, agents, (agent) => ask(agent, line))
      asked += ours.asked.length
    }
    assert.ok(asked > NAMES.length)
    await recursor.close()
    for (const line of QUESTIONS) await assertSame(`${line}, with no recursor`, agents, (agent) => ask(agent, line))
  } finally {
    await Promise.all(agents.map((agent) => agent.kill()))
    await recursor.close()
  }
})
