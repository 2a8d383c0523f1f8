/**
 * Sends every signal to every long-running command. Consul's outcomes are recorded in testdata/signals-1.16.4.json by:
 *
 *     node test/interop/cli/signal-outcomes.ts /path/to/consul-1.16.4
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { attempt } from '../../../src/base/attempt.ts'
import { freePorts, portFlags } from '../../support/ports.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { type ShellJob, startShellJob } from '../../support/shell-job.ts'

export const RECORDED = new URL('../testdata/signals-1.16.4.json', import.meta.url)

/** `runs`, `stops`, `exit CODE`, or the name of the signal that has ended the process. */
export type Outcome = string
/** By the name of a trial. */
export type Outcomes = Record<string, Outcome>

interface Trial {
  name: string
  signal: NodeJS.Signals | number
  /** The process starts with the signal ignored, and its whole group gets it, as from a terminal. */
  isIgnored: boolean
}

const ALIASES = ['SIGIOT', 'SIGPOLL']
const SIGRTMIN_PLUS_3 = 37
const NAMES = (Object.keys(constants.signals) as NodeJS.Signals[]).filter((name) => !ALIASES.includes(name))
const TRIALS: Trial[] = [
  ...NAMES.map((signal) => ({ name: signal, signal, isIgnored: false })),
  { name: 'real-time', signal: SIGRTMIN_PLUS_3, isIgnored: false },
  ...(['SIGHUP', 'SIGTSTP', 'SIGINT'] as const).map((signal) => ({
    name: `ignored ${signal}`,
    signal,
    isIgnored: true,
  })),
]

interface Subject {
  /** @param id unique to this start, and a path that does not exist yet */
  args(id: string): string[] | Promise<string[]>
  /** Printed once the command is at work. */
  ready: RegExp
}

const JOB = 'echo started; exec sleep 600'
const TAKEN = 'taken'
const LOCK_FLAGS = '3304740253564472344'

export const SUBJECTS: Record<string, Subject> = {
  agent: {
    async args(id) {
      const ports = [...portFlags(await freePorts()), '-grpc-port=-1', '-grpc-tls-port=-1']
      return ['agent', '-dev', '-log-level=info', `-data-dir=${id}`, ...ports]
    },
    ready: /Consul agent running/,
  },
  lock: { args: (id) => ['lock', id, JOB], ready: /started/ },
  'waiting lock': { args: () => ['lock', '-verbose', TAKEN, JOB], ready: /Attempting lock/ },
  watch: { args: () => ['watch', '-type=key', '-key=none', 'echo started'], ready: /started/ },
  'watch with a handler': { args: () => ['watch', '-type=key', '-key=none', JOB], ready: /started/ },
  monitor: { args: () => ['monitor', '-log-level=debug'], ready: /Request finished/ },
  'connect proxy': {
    args: async () => ['connect', 'proxy', '-service=web', `-upstream=db:${(await freePorts()).http}`],
    ready: /Log data will now stream/,
  },
  exec: { args: () => ['exec', '-wait=10m', '-verbose', '-node=none', 'true'], ready: /Fired remote execution event/ },
  debug: { args: (id) => ['debug', '-capture=logs', `-output=${id}`], ready: /Beginning capture/ },
}

/** The agent that the commands talk to. */
export async function startServer(command: string): Promise<AgentProcess> {
  const agent = await startAgentProcess(['-dev', '-log-level=err', '-grpc-tls-port=-1'], { command, checked: false })
  const { ID } = JSON.parse((await agent.http('PUT', '/v1/session/create')).body)
  await agent.http('PUT', `/v1/kv/${TAKEN}/.lock?flags=${LOCK_FLAGS}&acquire=${ID}`)
  return agent
}

/**
 * A process gets signals until one ends it.
 * @param patienceMs how long to wait for an effect of the trial
 * @param onEnd called for each process that a signal has ended
 */
export async function outcomesOf(
  command: string,
  subject: Subject,
  agent: AgentProcess,
  patienceMs: (trial: string) => number,
  onEnd: (job: ShellJob) => Promise<unknown> = async () => {},
): Promise<Outcomes> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-signals-'))
  const outcomes: Outcomes = {}
  let job: ShellJob | undefined
  let ignoresSignals = false
  try {
    for (const { name, signal, isIgnored } of TRIALS) {
      if (job === undefined || isIgnored !== ignoresSignals) {
        job?.signalGroup('SIGKILL')
        ignoresSignals = isIgnored
        const argv = [command, ...(await subject.args(join(folder, name)))]
        const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, SHELL: '/bin/sh' }
        job = startShellJob(argv, { env, setup: isIgnored ? `trap '' HUP INT TSTP` : '' })
        // Gives `monitor` something to print.
        const requests = setInterval(() => void agent.http('GET', '/v1/status/leader'), POLL_MS)
        await job.printed(subject.ready).finally(() => clearInterval(requests))
        await delay(SETTLE_MS)
      }
      process.kill(isIgnored ? -job.child.pid! : job.child.pid!, signal)
      const outcome = await outcomeOf(job, patienceMs(name))
      outcomes[name] = outcome
      if (outcome === 'stops') job.signalGroup('SIGCONT')
      if (outcome === 'stops' || outcome === 'runs') continue
      await onEnd(job)
      job.signalGroup('SIGKILL')
      job = undefined
    }
  } finally {
    job?.signalGroup('SIGKILL')
    await job?.exited
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
  }
  return outcomes
}

const POLL_MS = 20
/** A command may print its line just before it listens for signals. */
const SETTLE_MS = 200

async function outcomeOf({ child }: ShellJob, patienceMs: number): Promise<Outcome> {
  const deadline = performance.now() + patienceMs
  do {
    await delay(POLL_MS)
    if (child.signalCode !== null) return child.signalCode
    if (child.exitCode !== null) return `exit ${child.exitCode}`
    if (/\) T /.test(attempt(() => readFileSync(`/proc/${child.pid}/stat`, 'utf8')) ?? '')) return 'stops'
  } while (performance.now() < deadline)
  return 'runs'
}

if (import.meta.main) {
  const command = process.argv[2]!
  const agent = await startServer(command)
  // A waiting lock first finishes its blocking query of 15 s.
  const patienceMs = (trial: string) => (/HUP|INT|TERM/.test(trial) ? 25_000 : 1_500)
  const entries = await Promise.all(
    Object.entries(SUBJECTS).map(async ([name, subject]) => [
      name,
      await outcomesOf(command, subject, agent, patienceMs),
    ]),
  ).finally(() => agent.kill())
  writeFileSync(RECORDED, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`)
}
