/**
 * Runs the command lines of commands.ts, which refer to objects created by earlier lines. Consul's output is recorded
 * in testdata/acl-cli-1.16.4.json.gz by:
 *
 *     node test/interop/acl/command-outcomes.ts /path/to/consul-1.16.4
 */
import { writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import type { CliCommand } from '../cli/commands.ts'
import { normalizeOutcome, type Outcome, outcomeOf } from '../cli/outcomes.ts'
import { SECRET } from '../http/requests/acl.ts'
import { ACL_COMMANDS } from './commands.ts'

export const ACL_AGENT = ['-dev', '-node=x', '-log-level=err', '-hcl=acl { enabled = true default_policy = "allow" }']
export const ACL_RECORDED = new URL('../testdata/acl-cli-1.16.4.json.gz', import.meta.url)

const PATHS: Record<string, string> = {
  policy: '/v1/acl/policy/name/',
  role: '/v1/acl/role/name/',
  rule: '/v1/acl/binding-rules?authmethod=',
}

/** Replaces the placeholders in a command line with IDs from the agent. */
export async function withIds(row: CliCommand, agent: AgentProcess): Promise<CliCommand> {
  const args = await Promise.all(
    row.args.map(async (word) => {
      const [placeholder, kind, name, length] = /<(\w+) (\S+?)(?: (\d+))?>/.exec(word) ?? []
      if (placeholder === undefined) return word
      const { body } = await agent.http('GET', PATHS[kind!]! + name, undefined, { 'X-Consul-Token': SECRET })
      const id = /"ID": ?"([^"]+)"/.exec(body)?.[1] ?? 'none'
      return word.replace(placeholder, id.slice(0, length === undefined ? undefined : Number(length)))
    }),
  )
  return { ...row, args }
}

/** Normalizes an outcome for comparison. */
export function normalizeAclOutcome(row: CliCommand, outcome: Outcome, agent: AgentProcess): Outcome {
  const { stdout, stderr, code } = normalizeOutcome(row, outcome, agent)
  const mask = (text: string) =>
    text
      .replace(/\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)? \+0000 UTC/g, '<moment>')
      .replace(/(?<=Hash: +)\w+|(?<="Hash": ")[^"]+/g, '<hash>')
      // Consul keeps the service identities of a token or role in a Go map, whose order is random.
      .replace(/(?:^ +\S+ \(Datacenters: .*\)\n)+/gm, (services) => services.split('\n').sort().join('\n'))
      .replace(/(?<=(?:Create|Modify|reset) [Ii]ndex: *)\d+/g, '<index>')
  return { code, stdout: mask(stdout), stderr: mask(stderr) }
}

if (process.argv[1] === import.meta.filename) {
  const command = process.argv[2]!
  const agent = await startAgentProcess([...ACL_AGENT, '-hcl=ports { grpc_tls = -1 }'], { command })
  try {
    const outcomes: Outcome[] = []
    for (const row of ACL_COMMANDS) {
      outcomes.push(normalizeAclOutcome(row, await outcomeOf(command, await withIds(row, agent), agent), agent))
    }
    writeFileSync(ACL_RECORDED, gzipSync(JSON.stringify(outcomes, null, 1), { level: 9 }))
  } finally {
    await agent.kill()
  }
}
