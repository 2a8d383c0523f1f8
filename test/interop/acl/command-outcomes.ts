/**
 * Runs the table of commands.ts, whose lines name what earlier ones have made. What the real command prints is recorded
 * in testdata/acl-cli-1.16.4.json.gz:
 *
 *     node test/interop/acl/command-outcomes.ts /path/to/consul-1.16.4
 */
import { writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import type { CliCommand } from '../cli/commands.ts'
import { type Outcome, outcomeOf, seen } from '../cli/outcomes.ts'
import { SECRET } from '../http/requests/acl.ts'
import { ACL_COMMANDS } from './commands.ts'

export const ACL_AGENT = ['-dev', '-node=x', '-log-level=err', '-hcl=acl { enabled = true default_policy = "allow" }']
export const ACL_RECORDED = new URL('../testdata/acl-cli-1.16.4.json.gz', import.meta.url)

const PATHS: Record<string, string> = {
  policy: '/v1/acl/policy/name/',
  role: '/v1/acl/role/name/',
  rule: '/v1/acl/binding-rules?authmethod=',
}

/** The line as it is run against the agent. */
export async function filled(row: CliCommand, agent: AgentProcess): Promise<CliCommand> {
  const args = await Promise.all(
    row.args.map(async (word) => {
      const [whole, kind, name, length] = /<(\w+) (\S+?)(?: (\d+))?>/.exec(word) ?? []
      if (whole === undefined) return word
      const { body } = await agent.http('GET', PATHS[kind!]! + name, undefined, { 'X-Consul-Token': SECRET })
      const id = /"ID": ?"([^"]+)"/.exec(body)?.[1] ?? 'none'
      return word.replace(whole, id.slice(0, length === undefined ? undefined : Number(length)))
    }),
  )
  return { ...row, args }
}

/** What is compared of an outcome. */
export function aclSeen(row: CliCommand, outcome: Outcome, agent: AgentProcess): Outcome {
  const { stdout, stderr, code } = seen(row, outcome, agent)
  const hide = (text: string) =>
    text
      .replace(/\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)? \+0000 UTC/g, '<moment>')
      .replace(/(?<=Hash: +)\w+|(?<="Hash": ")[^"]+/g, '<hash>')
      // The real one keeps the services of a token or role in a map of Go.
      .replace(/(?:^ +\S+ \(Datacenters: .*\)\n)+/gm, (services) => services.split('\n').sort().join('\n'))
      .replace(/(?<=(?:Create|Modify|reset) [Ii]ndex: *)\d+/g, '<index>')
  return { code, stdout: hide(stdout), stderr: hide(stderr) }
}

if (process.argv[1] === import.meta.filename) {
  const command = process.argv[2]!
  const agent = await startAgentProcess([...ACL_AGENT, '-hcl=ports { grpc_tls = -1 }'], { command })
  try {
    const outcomes: Outcome[] = []
    for (const row of ACL_COMMANDS) {
      outcomes.push(aclSeen(row, await outcomeOf(command, await filled(row, agent), agent), agent))
    }
    writeFileSync(ACL_RECORDED, gzipSync(JSON.stringify(outcomes, null, 1), { level: 9 }))
  } finally {
    await agent.kill()
  }
}
