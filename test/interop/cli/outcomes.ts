/**
 * What a command line of the table (commands.ts) printed and how it ended, in a form that is equal for equal outcomes.
 * The real command's are recorded in testdata/cli-1.16.4.json.gz:
 *
 *     node test/interop/cli/outcomes.ts /path/to/consul-1.16.4
 */
import { writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { type AgentProcess, runCommand, settled, startAgentProcess } from '../../support/process.ts'
import { CLI_COMMANDS, type CliCommand } from './commands.ts'

export const RECORDED = new URL('../testdata/cli-1.16.4.json.gz', import.meta.url)

export interface Outcome {
  code: number
  stdout: string
  stderr: string
}

export interface Recorded {
  /** By `keysOf`. */
  outcomes: Record<string, Outcome>
  /** By command and name: true for those that stand without a value. */
  flags: Record<string, Record<string, boolean>>
}

/** No command of the table takes longer; an agent that starts, where it should refuse to, is ended by this. */
const TIMEOUT_MS = 60_000

export const agentArgs = (isNewer: boolean): string[] => [
  ...['-dev', '-node=x', '-log-level=err'],
  ...(isNewer ? ['-grpc-tls-port=-1'] : []),
]

/** The outcome of a process. */
export async function outcomeOf(command: string, row: CliCommand, agent: AgentProcess): Promise<Outcome> {
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, ...row.env }
  return runCommand(row.args, { command, input: row.input, env, timeoutMs: TIMEOUT_MS })
}

/** What of an outcome is compared, with what is each agent's own replaced by its name. */
export function seen({ compare }: CliCommand, { code, stdout, stderr }: Outcome, { ports }: AgentProcess): Outcome {
  const part = (text: string) => {
    const hidden = hide(text, ports)
    switch (compare) {
      case 'all':
        return hidden
      case 'first-line':
        return hidden.split('\n')[0]!
      case 'names':
        return hidden.replace(/ =.*/g, '').replace(/\t(proconsul|goroutines)\n/g, '')
      case 'outcome':
        return hidden === '' ? '' : '(something)'
    }
  }
  return { code, stdout: part(stdout), stderr: part(stderr) }
}

function hide(text: string, ports: AgentProcess['ports']): string {
  let hidden = text
  for (const [name, port] of Object.entries(ports)) {
    hidden = hidden.replaceAll(new RegExp(`\\b${port}\\b`, 'g'), `<${name}>`)
  }
  return (
    hidden
      .replace(/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/g, '<id>')
      .replace(/(?<=(?:CreateIndex|ModifyIndex|Hash)(?: +|": ))\d+/g, '<index>')
      .replace(/(?<=^Created At: +)\w+, .*/gm, '<time>')
      .replace(/(?<=^\S+ +)[0-9a-f]{8}(?= +127)/gm, '<id>')
      .replace(/(?<=dial tcp: lookup \S+).*/g, ': <why a name has no address>')
      .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, '<time>')
      .replace(/(?<=Last (?:Index|Term|Contact): +)\S+/g, '<progress>')
      .replace(/(?<=(?:leader|follower) +\w+ +3 +)\d+/g, '<index>')
      // What agents say of themselves beside their place is each one's own.
      .replace(/,? ?"?consul-version"?[=:] ?[\w."]+/g, '')
      .replace(/\tversion_metadata.*\n/g, '')
      // The real one reads its environment twice, and complains twice.
      .replace(/^(.*could not parse.*\n)\1/gm, '$1')
  )
}

/** Under which an outcome is recorded: a line may stand in the table more than once. */
export function keysOf(commands: readonly CliCommand[]): string[] {
  const counts = new Map<string, number>()
  return commands.map(({ args, input, env }) => {
    const key = JSON.stringify([args, input, env])
    const count = (counts.get(key) ?? 0) + 1
    counts.set(key, count)
    return count === 1 ? key : `${key} ${count}`
  })
}

async function record(command: string): Promise<void> {
  const agent = await startAgentProcess(agentArgs(true), { command })
  try {
    await settled(agent)
    const recorded: Recorded = { outcomes: {}, flags: {} }
    const keys = keysOf(CLI_COMMANDS)
    for (const [at, row] of CLI_COMMANDS.entries()) {
      recorded.outcomes[keys[at]!] = seen(row, await outcomeOf(command, row, agent), agent)
    }
    for (const name of await commandsOf(command)) {
      // The help of some leaves flags out; whoever uses a wrong one is told them all.
      const { stderr } = await runCommand([...name.split(' '), '-none-such'], { command })
      const flags = [...stderr.matchAll(/^ {2}-([\w-]+)( \S+)?$/gm)]
      recorded.flags[name] = Object.fromEntries(flags.map(([, flag, value]) => [flag, value === undefined]))
    }
    writeFileSync(RECORDED, gzipSync(JSON.stringify(recorded, null, 1), { level: 9 }))
  } finally {
    await agent.kill()
  }
}

/** All of them, by their help. */
async function commandsOf(command: string, parent = ''): Promise<string[]> {
  const { stdout, stderr } = await runCommand([...(parent === '' ? [] : parent.split(' ')), '-h'], { command })
  const [, list = ''] = (stdout + stderr).split(/^(?:Subcommands|Available commands are):$/m)
  const found: string[] = []
  for (const [, name] of list.matchAll(/^ {4}([a-z][\w-]*) {2,}\S/gm)) {
    const full = parent === '' ? name! : `${parent} ${name}`
    found.push(full, ...(await commandsOf(command, full)))
  }
  return found
}

if (process.argv[1] === import.meta.filename) await record(process.argv[2]!)
