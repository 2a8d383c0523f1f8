/**
 * Runs every command line in commands.ts with our CLI against our agent. Output and exit code must match those recorded
 * from Consul 1.16.4. If REAL_CONSUL_1_16 is set, each CLI also runs against the other's agent.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import type { Io } from '../../../src/cli/command.ts'
import { main } from '../../../src/main/main.ts'
import { TABLE } from '../../../src/main/table.ts'
import { type AgentProcess, CONSUL, settled, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { AGENT_DEPENDENT_COMMANDS, CLI_COMMANDS, type CliCommand } from './commands.ts'
import { explain, spelledOut } from './known-differences.ts'
import {
  agentArgs,
  keysOf,
  normalizeOutcome,
  type Outcome,
  outcomeOf,
  RECORDED,
  type Recorded,
  withoutHints,
} from './outcomes.ts'

const real = process.env.REAL_CONSUL_1_16

/** Commands that start child processes need their own process, whose output the children inherit. */
const NEEDS_PROCESS = new Set(['agent', 'lock', 'watch'])

function run(row: CliCommand, agent: AgentProcess): Promise<Outcome> {
  return (NEEDS_PROCESS.has(row.args[0] ?? '') ? outcomeOf(CONSUL, row, agent) : runHere(row, agent)).then(withoutHints)
}

async function runHere({ args, input = '', env }: CliCommand, { ports }: AgentProcess): Promise<Outcome> {
  const out: Uint8Array[] = []
  let stderr = ''
  const io: Io = {
    out: (line) => out.push(Buffer.from(`${line}\n`)),
    outBytes: (bytes) => out.push(bytes),
    err: (line) => {
      stderr += `${line}\n`
    },
    stdin: () => Buffer.from(input),
    env: { ...process.env, CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}`, ...env },
  }
  const code = await main(spelledOut(args), io)
  return { code, stdout: Buffer.concat(out).toString(), stderr }
}

function recorded(): Recorded {
  return JSON.parse(gunzipSync(readFileSync(RECORDED)).toString())
}

test('every command and flag of 1.16.4 exists, and boolean flags need no value', async () => {
  const missing: string[] = []
  for (const [name, flags] of Object.entries(recorded().flags)) {
    const entry = TABLE[name]
    if (entry === undefined) {
      missing.push(name)
      continue
    }
    const own = new Map((await entry.module()).commands[name]!.flags.map((flag) => [flag.name, flag.kind === 'bool']))
    for (const [flag, isBare] of Object.entries(flags)) {
      if (!own.has(flag)) missing.push(`${name} -${flag}`)
      // The reverse is allowed: some flags need an explicit true or false in Consul, but not here.
      else if (isBare && !own.get(flag)) missing.push(`${name} -${flag} without a value`)
    }
  }
  assert.deepEqual(missing, [])
})

function assertSame(different: string[]): void {
  assert.equal(different.length, 0, `${different.length} differ:\n${different.join('\n')}`)
}

function difference(row: CliCommand, ours: Outcome, theirs: Outcome | undefined): string[] {
  const [one, other] = [JSON.stringify(ours), JSON.stringify(theirs)]
  return one === other || explain(row.args.join(' ')) !== undefined
    ? []
    : [`${row.args.join(' ')}\n  ours:   ${one}\n  theirs: ${other}`]
}

suite('the commands side by side', () => {
  let ourAgent: AgentProcess
  // Each test gets a fresh agent, without the other's keys.
  beforeEach(async () => {
    ourAgent = await startAgentProcess(agentArgs(false))
    await settled(ourAgent)
  })
  afterEach(() => ourAgent?.kill())

  test(`${CLI_COMMANDS.length} command lines, each as recorded`, async () => {
    const { outcomes } = recorded()
    const keys = keysOf(CLI_COMMANDS)
    const different: string[] = []
    for (const [at, row] of CLI_COMMANDS.entries()) {
      const ours = normalizeOutcome(row, await run(row, ourAgent), ourAgent)
      different.push(...difference(row, ours, outcomes[keys[at]!]))
    }
    assertSame(different)
  })

  const skip = NO_CONSUL_1_16
  test(`${AGENT_DEPENDENT_COMMANDS.length} command lines, each against the other's agent`, { skip }, async () => {
    const theirAgent = await startAgentProcess(agentArgs(true), { command: real })
    try {
      await settled(theirAgent)
      const different: string[] = []
      for (const row of AGENT_DEPENDENT_COMMANDS) {
        const ours = normalizeOutcome(row, await run(row, theirAgent), theirAgent)
        different.push(...difference(row, ours, normalizeOutcome(row, await outcomeOf(real!, row, ourAgent), ourAgent)))
      }
      assertSame(different)
    } finally {
      await theirAgent.kill()
    }
  })
})
