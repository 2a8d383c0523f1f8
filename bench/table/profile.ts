/** Records CPU profiles of Proconsul's agents under load, and summarizes them as text. */
import { once } from 'node:events'
import { globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import { join, resolve } from 'node:path'
import type { ProfilerCommand } from './profile-hook.ts'
import type { Loadable } from './workload.ts'

const SUMMARY_LINES = 50

export function withProfilerHook(command: string): string {
  return withHook(command, join(import.meta.dirname, 'profile-hook.ts'), 'profiled')
}

/**
 * Copies the launcher script with a preloaded module added; the launcher ignores NODE_OPTIONS.
 * @returns the path of the copy, which ends in `suffix`
 */
export function withHook(command: string, hook: string, suffix: string): string {
  const launcher = readFileSync(command, 'utf8')
  const hooked = launcher.replaceAll('exec "$node"', `$& --require '${hook}'`)
  if (hooked === launcher) throw new Error(`cannot add a hook to ${command}`)
  writeFileSync(`${command}-${suffix}`, hooked, { mode: 0o755 })
  return `${command}-${suffix}`
}

/** Runs the load once more, and writes `NAME.ROLE.THREAD.cpuprofile` and `.txt` for each thread. */
export async function profile(subject: Loadable, seconds: number, folder: string, name: string): Promise<void> {
  const base = resolve(folder, name)
  mkdirSync(folder, { recursive: true })
  for (const old of globSync(`${base}.*.{cpuprofile,txt}`)) rmSync(old)
  const sendToAll = async (commandFor: (role: string) => ProfilerCommand) => {
    const acknowledged = subject.processes.map(({ role, child }) => {
      child.send(commandFor(role))
      return once(child, 'message')
    })
    await Promise.all(acknowledged)
  }
  await sendToAll(() => ({ kind: 'start' }))
  const { requests } = await subject.generate(seconds)
  await sendToAll((role) => ({ kind: 'stop', prefix: `${base}.${role}` }))
  for (const file of globSync(`${base}.*.cpuprofile`)) {
    const summary = file.replace(/cpuprofile$/, 'txt')
    writeFileSync(summary, summarize(JSON.parse(readFileSync(file, 'utf8')) as Profiler.Profile, requests))
    console.error(`  profile: ${summary}`)
  }
}

/** Lists the functions with the most time per request, without and with their callees. */
export function summarize(
  { nodes, samples = [], timeDeltas = [] }: Profiler.Profile,
  requests: number,
  unit = 'request',
): string {
  const ownUs = new Map<number, number>()
  for (const [i, id] of samples.entries()) ownUs.set(id, (ownUs.get(id) ?? 0) + timeDeltas[i]!)
  const byId = new Map(nodes.map((node) => [node.id, node]))
  const [self, total] = [new Map<string, number>(), new Map<string, number>()]
  const add = (times: Map<string, number>, name: string, us: number) => times.set(name, (times.get(name) ?? 0) + us)

  function visit({ id, callFrame, children = [] }: Profiler.ProfileNode, callers: string[]): number {
    const { functionName, url, lineNumber, columnNumber } = callFrame
    const name = `${functionName || '(anonymous)'}${url === '' ? '' : `  ${url}:${lineNumber + 1}:${columnNumber + 1}`}`
    const own = ownUs.get(id) ?? 0
    const sum = children.reduce((us, child) => us + visit(byId.get(child)!, [...callers, name]), own)
    add(self, name, own)
    // A recursive call is already part of the outer one.
    if (!callers.includes(name)) add(total, name, sum)
    return sum
  }
  visit(nodes[0]!, [])

  const top = (times: Map<string, number>) =>
    [...times]
      .sort(([, a], [, b]) => b - a)
      .slice(0, SUMMARY_LINES)
      .map(([name, us]) => `${(us / requests).toFixed(2).padStart(9)}  ${name}\n`)
      .join('')
  return `µs of elapsed time per ${unit}, ${requests} ${unit}s\n\nself\n${top(self)}\nwith callees\n${top(total)}`
}
