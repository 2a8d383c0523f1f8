/**
 * `consul acl …`, line by line as in the table of commands.ts: what ours prints against our agent, and how it ends, is
 * what was recorded of the real Consul 1.16.4 (command-outcomes.ts). Where REAL_CONSUL_1_16 names that, each is also run
 * against the other's agent.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { run } from '../../../src/cli/canned.suite.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import type { CliCommand } from '../cli/commands.ts'
import { type Outcome, outcomeOf } from '../cli/outcomes.ts'
import { ACL_AGENT, ACL_RECORDED, aclSeen, filled } from './command-outcomes.ts'
import { ACL_COMMANDS } from './commands.ts'

const real = process.env.REAL_CONSUL_1_16

/** Where our words differ, and why. */
const EXPLAINED: readonly [line: RegExp, why: string][] = [
  [/ -id=(zzz|aaaaaaaa\S*) ?|-merge-/, 'that a flag is an older one is said in other words, and always'],
  [/ -self -expanded|-append-\S+=\S+$/, 'flags that exclude each other are told in other words'],
  [/ -(policy|role)-id=zzz$/, 'an id that is none is named'],
  [/^acl \S+ delete -id=(9999|global)/, 'why something cannot be deleted is said'],
  [/ -expanded/, 'what the defaults of an agent mean is said in other words'],
  [/-type=none/, 'methods for OpenID Connect are there, those of a cloud are not'],
  [/^acl binding-rule \w+ -id=zzz$/, 'that there is none is said as of all things'],
  [/^acl set-agent-token x$/, 'the same refusal, less loud'],
]

async function runHere({ args, input, env }: CliCommand, agent: AgentProcess): Promise<Outcome> {
  const { code, out, err } = await run(args, {
    stdin: input,
    env: { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, ...env },
  })
  return { code, stdout: Buffer.from(out, 'latin1').toString(), stderr: err }
}

function difference(row: CliCommand, ours: Outcome, theirs: Outcome): string[] {
  const line = row.args.join(' ')
  const isExplained = ours.code === theirs.code && EXPLAINED.some(([lines]) => lines.test(line))
  const [one, other] = [JSON.stringify(ours), JSON.stringify(theirs)]
  return one === other || isExplained ? [] : [`${line}\n  ours:   ${one}\n  theirs: ${other}`]
}

function assertSame(different: string[]): void {
  assert.equal(different.length, 0, `${different.length} differ:\n${different.join('\n')}`)
}

suite('the commands of access control', () => {
  test(`${ACL_COMMANDS.length} command lines, each as recorded`, async () => {
    const recorded: Outcome[] = JSON.parse(gunzipSync(readFileSync(ACL_RECORDED)).toString())
    assert.equal(recorded.length, ACL_COMMANDS.length, 'the table has changed: record it anew')
    const agent = await startAgentProcess(ACL_AGENT)
    try {
      const different: string[] = []
      for (const [at, row] of ACL_COMMANDS.entries()) {
        const ours = aclSeen(row, await runHere(await filled(row, agent), agent), agent)
        different.push(...difference(row, ours, recorded[at]!))
      }
      assertSame(different)
    } finally {
      await agent.kill()
    }
  })

  const skip = NO_CONSUL_1_16
  test('each against the other’s agent', { skip }, async () => {
    const ours = await startAgentProcess(ACL_AGENT)
    const theirs = await startAgentProcess([...ACL_AGENT, '-hcl=ports { grpc_tls = -1 }'], { command: real })
    try {
      const different: string[] = []
      for (const row of ACL_COMMANDS) {
        const one = aclSeen(row, await runHere(await filled(row, theirs), theirs), theirs)
        const other = aclSeen(row, await outcomeOf(real!, await filled(row, ours), ours), ours)
        different.push(...difference(row, one, other))
      }
      assertSame(different)
    } finally {
      await Promise.all([ours.kill(), theirs.kill()])
    }
  })
})
