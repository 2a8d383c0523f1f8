/** Samples the main thread of the process that loads it, and names the call stacks that took longest. */
import type { Profiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'

const STACKS = 3
const FRAMES = 7

let session: Session | undefined

export async function startProfile(): Promise<true> {
  session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.start')
  return true
}

export async function stopProfile(): Promise<string[]> {
  const { profile } = await session!.post('Profiler.stop')
  session!.disconnect()
  const parents = new Map(profile.nodes.flatMap((node) => (node.children ?? []).map((id) => [id, node] as const)))
  const nameOf = ({ callFrame }: Profiler.ProfileNode) => callFrame.functionName.slice(0, 40) || '(anonymous)'
  const stackOf = (node: Profiler.ProfileNode | undefined, frames: number): string[] =>
    node === undefined || frames === 0 ? [] : [nameOf(node), ...stackOf(parents.get(node.id), frames - 1)]
  const busy = profile.nodes.filter((node) => !['(idle)', '(program)', 'post'].includes(nameOf(node)))
  const total = busy.reduce((sum, { hitCount = 0 }) => sum + hitCount, 0)
  return busy
    .toSorted((a, b) => (b.hitCount ?? 0) - (a.hitCount ?? 0))
    .slice(0, STACKS)
    .map((node) => `${Math.round((100 * (node.hitCount ?? 0)) / total)} % ${stackOf(node, FRAMES).join(' < ')}`)
}
