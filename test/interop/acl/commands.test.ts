/**
 * Runs the `consul acl` command lines of commands.ts and compares output and exit codes with those recorded from Consul
 * 1.16.4 (command-outcomes.ts). If REAL_CONSUL_1_16 is set, each CLI also runs against the other implementation's
 * agent.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { run } from '../../../src/cli/canned.suite.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import type { CliCommand } from '../cli/commands.ts'
import { type Outcome, outcomeOf, withoutHints } from '../cli/outcomes.ts'
import { ACL_AGENT, ACL_RECORDED, normalizeAclOutcome, withIds } from './command-outcomes.ts'
import { ACL_COMMANDS } from './commands.ts'

const real = process.env.REAL_CONSUL_1_16

/** Known differences in wording, with their reasons. */
const EXPLAINED: readonly [line: RegExp, why: string][] = [
  [/ -id=(zzz|aaaaaaaa\S*) ?|-merge-/, 'deprecation warnings are worded differently and always printed'],
  [/ -self -expanded|-append-\S+=\S+$/, 'errors for mutually exclusive flags are worded differently'],
  [/ -(policy|role)-id=zzz$/, 'the error names the invalid ID'],
  [/^acl \S+ delete -id=(9999|global)/, 'the error says why the object cannot be deleted'],
  [/ -expanded/, 'the agent’s default policies are explained differently'],
  [/-type=none/, 'the oidc type is supported too'],
  [/^acl binding-rule \w+ -id=zzz$/, 'the not-found error has the same form as for other objects'],
  [/^acl set-agent-token x$/, 'the same error with less output'],
]

async function runInProcess({ args, input, env }: CliCommand, agent: AgentProcess): Promise<Outcome> {
  // Consul removes the identities that an update does not mention.
  const isTokenUpdate = args.slice(0, 3).join(' ') === 'acl token update'
  const { code, out, err } = await run(isTokenUpdate ? [...args, '-remove-identities'] : args, {
    stdin: input,
    env: { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, ...env },
  })
  // Consul does not say what an update has removed.
  const stderr = err.replace(/^Removed from the token: .*\n/gm, '')
  return withoutHints({ code, stdout: Buffer.from(out, 'latin1').toString(), stderr })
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

suite('consul acl commands', () => {
  test(`${ACL_COMMANDS.length} command lines match the recording`, async () => {
    const recorded: Outcome[] = JSON.parse(gunzipSync(readFileSync(ACL_RECORDED)).toString())
    assert.equal(recorded.length, ACL_COMMANDS.length, 'the table has changed: record it again')
    const agent = await startAgentProcess(ACL_AGENT)
    try {
      const different: string[] = []
      for (const [at, row] of ACL_COMMANDS.entries()) {
        const ours = normalizeAclOutcome(row, await runInProcess(await withIds(row, agent), agent), agent)
        different.push(...difference(row, ours, recorded[at]!))
      }
      assertSame(different)
    } finally {
      await agent.kill()
    }
  })

  const skip = NO_CONSUL_1_16
  test('each CLI works against the other’s agent', { skip }, async () => {
    const ours = await startAgentProcess(ACL_AGENT)
    const theirs = await startAgentProcess([...ACL_AGENT, '-hcl=ports { grpc_tls = -1 }'], { command: real })
    try {
      const different: string[] = []
      for (const row of ACL_COMMANDS) {
        const one = normalizeAclOutcome(row, await runInProcess(await withIds(row, theirs), theirs), theirs)
        const other = normalizeAclOutcome(row, await outcomeOf(real!, await withIds(row, ours), ours), ours)
        different.push(...difference(row, one, other))
      }
      assertSame(different)
    } finally {
      await Promise.all([ours.kill(), theirs.kill()])
    }
  })
})
