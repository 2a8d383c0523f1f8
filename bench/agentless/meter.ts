/** Measures the agents during one phase: their CPU time, memory and longest pause. */
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import { loadavg } from 'node:os'
import { dirname } from 'node:path'
import { pauseStacks } from '../cost/profile.ts'
import { clockMs } from '../datacenter/clock.ts'
import type { Pause, ProbeCommand, ProbeReply } from '../datacenter/probe-hook.ts'
import type { Agent } from '../table/agents.ts'
import { treeCpuMs, treeResidentMb } from '../table/processes.ts'
import { summarize } from '../table/profile.ts'

export interface Usage {
  seconds: number
  /** One line per agent, and the load average. */
  lines: string[]
}

/**
 * @param profilePrefix if set, `PREFIX.ROLE.cpuprofile` and `.txt` are written for each agent
 * @returns a function that ends the measurement
 */
export async function startMeter(agents: Agent[], profilePrefix: string | undefined): Promise<() => Promise<Usage>> {
  if (profilePrefix !== undefined) mkdirSync(dirname(profilePrefix), { recursive: true })
  await Promise.all(agents.map((agent) => ask(agent, { kind: 'start', profiles: profilePrefix !== undefined })))
  const [startMs, before] = [clockMs(), agents.map(({ pid }) => treeCpuMs(pid))]
  return async () => {
    const ms = clockMs() - startMs
    const lines = agents.map(async (agent, i) => {
      const [share, megabytes] = [(treeCpuMs(agent.pid) - before[i]!) / ms, treeResidentMb(agent.pid)]
      const base = profilePrefix && `${profilePrefix}.${agent.role}`
      const pause = await ask(agent, { kind: 'stop', profileFile: base && `${base}.cpuprofile` })
      if (base !== undefined) writeSummary(base, pause, Math.round(ms))
      const usage = `${(100 * share).toFixed(0)}% of a core, ${megabytes.toFixed(0)} MB`
      return `${agent.role}: ${usage}, longest pause ${pause.cpuMs.toFixed(0)} ms`
    })
    return { seconds: ms / 1000, lines: [...(await Promise.all(lines)), `load average: ${loadavg()[0]!.toFixed(1)}`] }
  }
}

async function ask({ child }: Agent, command: ProbeCommand): Promise<Pause> {
  child.send(command)
  return ((await once(child, 'message'))[0] as ProbeReply).pause
}

function writeSummary(base: string, pause: Pause, ms: number): void {
  const profile = JSON.parse(readFileSync(`${base}.cpuprofile`, 'utf8')) as Profiler.Profile
  const stacks = pauseStacks(profile, pause).join('\n')
  const summary = summarize(profile, ms, 'millisecond')
  writeFileSync(`${base}.txt`, `longest pause: ${pause.cpuMs.toFixed(0)} ms\n${stacks}\n\n${summary}`)
}
