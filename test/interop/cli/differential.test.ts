/**
 * Every command line of the table (commands.ts), run by ours against our agent: what it prints and how it ends must be
 * what the real Consul 1.16.4 printed against its own. That is recorded; where REAL_CONSUL_1_16 names the real command, it is
 * run anew, and then each command also against the other's agent.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import type { Io } from '../../../src/cli/command.ts'
import { main } from '../../../src/cli/main.ts'
import { TABLE } from '../../../src/cli/table.ts'
import { type AgentProcess, CONSUL, settled, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { ASKING_COMMANDS, CLI_COMMANDS, type CliCommand } from './commands.ts'
import { explain } from './known-differences.ts'
import { agentArgs, keysOf, type Outcome, outcomeOf, RECORDED, type Recorded, seen } from './outcomes.ts'

const real = process.env.REAL_CONSUL_1_16

/** What starts programs gives them the output of its own process. */
const NEEDS_PROCESS = new Set(['agent', 'lock', 'watch'])

function run(row: CliCommand, agent: AgentProcess): Promise<Outcome> {
  return NEEDS_PROCESS.has(row.args[0] ?? '') ? outcomeOf(CONSUL, row, agent) : runHere(row, agent)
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
  const code = await main(args, io)
  return { code, stdout: Buffer.concat(out).toString(), stderr }
}

function recorded(): Recorded {
  return JSON.parse(gunzipSync(readFileSync(RECORDED)).toString())
}

test('every command of 1.16.4 is there, with every flag, and each takes a value or none as it did', async () => {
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
      // Some of theirs take true or false as a value alone, and some of ours are told bare as well.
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
  // Each test has one without the keys that the other leaves.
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
      const ours = seen(row, await run(row, ourAgent), ourAgent)
      different.push(...difference(row, ours, outcomes[keys[at]!]))
    }
    assertSame(different)
  })

  const skip = NO_CONSUL_1_16
  test(`${ASKING_COMMANDS.length} command lines, each against the other's agent`, { skip }, async () => {
    const theirAgent = await startAgentProcess(agentArgs(true), { command: real })
    try {
      await settled(theirAgent)
      const different: string[] = []
      for (const row of ASKING_COMMANDS) {
        const ours = seen(row, await run(row, theirAgent), theirAgent)
        different.push(...difference(row, ours, seen(row, await outcomeOf(real!, row, ourAgent), ourAgent)))
      }
      assertSame(different)
    } finally {
      await theirAgent.kill()
    }
  })
})
